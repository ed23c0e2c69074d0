/** `JSON.parse()` reads any depth of nesting, but `JSON.stringify()` exhausts the stack after a few thousand levels. */

/** Fragments are joined at this count, since each takes far more memory than its characters. */
const PARTS_MAX = 4096

/** A container that is being written. An array has no `names`. */
interface Open {
  readonly values: readonly unknown[]
  readonly names: readonly string[] | undefined
  written: number
}

/** Like `JSON.stringify()`, at any depth. */
export function stringifyDeep (value: unknown): string {
  try {
    return JSON.stringify(value)
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    return stringifyInLoop(value)
  }
}

/** Whether arrays and objects are nested within each other more than `levels` times. */
export function isDeeperThan (levels: number, value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  return levels === 0 || Object.values(value).some(inner => isDeeperThan(levels - 1, inner))
}

function stringifyInLoop (root: unknown): string {
  const [parts, stack]: [string[], Open[]] = [[], []]
  let json = ''
  const write = (value: unknown): void => {
    if (typeof value !== 'object' || value === null || typeof (value as { toJSON?: unknown }).toJSON === 'function') {
      parts.push(JSON.stringify(value) ?? 'null')
    } else if (Array.isArray(value)) {
      parts.push('[')
      stack.push({ values: value, names: undefined, written: 0 })
    } else {
      const fields = value as Record<string, unknown>
      const names = Object.keys(fields).filter(name => fields[name] !== undefined)
      parts.push('{')
      stack.push({ values: names.map(name => fields[name]), names, written: 0 })
    }
  }
  write(root)
  for (let open; (open = stack.at(-1)) !== undefined;) {
    const { values, names, written } = open
    if (written === values.length) {
      parts.push(names === undefined ? ']' : '}')
      stack.pop()
    } else {
      if (open.written++ > 0) parts.push(',')
      if (names !== undefined) parts.push(`${JSON.stringify(names[written])}:`)
      write(values[written])
    }
    if (parts.length >= PARTS_MAX) json += parts.splice(0).join('')
  }
  return json + parts.join('')
}
