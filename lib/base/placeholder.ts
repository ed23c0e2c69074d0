/** An unexpanded template variable must never be a secret: everyone who can read the template knows it. */

/** Matches `${NAME}`, `$(NAME)` and `{{ name }}`. */
export const INTERPOLATION = /^(\$\{\w+(:?[-?].*)?\}|\$\(\w+\)|\$?\{\{ *[\w.-]+( +\|.*| *)\}\})$/
const VARIABLES = [
  INTERPOLATION,
  /^(%[A-Z\d]+(_[A-Z\d]+)+%|\$[A-Z\d]+(_[A-Z\d]+)+)$/,
  /^<[\w-]*(secret|token)[\w-]*>$/i
]

/** Ignores surrounding whitespace and quotes. */
export function isPlaceholder (secret: string | Uint8Array): boolean {
  const text = typeof secret === 'string' ? secret : new TextDecoder().decode(secret)
  const unquoted = text.trim().replace(/^(["'])(.*)\1$/, '$2')
  return VARIABLES.some(pattern => pattern.test(unquoted))
}

export function assertNoPlaceholder (secret: string | Uint8Array, option: string): void {
  if (!isPlaceholder(secret)) return
  throw new TypeError(`The option '${option}' is the name of a variable, not its value. Try: openssl rand -hex 32`)
}
