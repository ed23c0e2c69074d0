// What the value of an option may be. All of these throw a TypeError that names the option.

export function integer (name: string, value: number, min: number, max: number): number {
  if (!Number.isInteger(value) || value < min || value > max) {
    const others = name === 'failAfter' ? ', or Infinity' : ''
    // What comes from the environment, or from a file, looks like a number.
    const given = typeof value === 'string' ? ', and not a string' : ''
    throw new TypeError(`The option '${name}' must be an integer from ${min} to ${max}${others}${given}`)
  }
  return value
}

export function oneOf (name: string, value: string, values: readonly string[]): void {
  if (!values.includes(value)) throw new TypeError(`The option '${name}' must be one of: ${values.join(', ')}`)
}
