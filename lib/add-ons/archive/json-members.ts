/** What may come next in JSON. */
type Expected = 'value' | 'value or end' | 'name' | 'name or end' | 'colon' | 'comma or end'

const literal = /^(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)$/
/** Tokens are joined in batches of this size, because a string built from many small pieces wastes memory. */
const PIECES_MAX = 4096

export interface Member {
  /** The value's source text without whitespace, which preserves numbers beyond JavaScript's precision. */
  readonly json: string
  readonly tokens: number
}

/**
 * Extracts the named properties of a JSON object; the last duplicate wins. Validates the whole text without building
 * its values, which can take 30 times the memory. Throws a SyntaxError. `onOther` gets the other names.
 */
export function membersOf (
  object: string, names: readonly string[], onOther?: (name: string) => void
): Map<string, Member> {
  const members = new Map<string, Member>()
  const grammar = new Grammar()
  let [name, json, tokens] = ['', '', 0]
  const pieces: string[] = []
  for (const token of tokensOf(object)) {
    const { depth, expected } = grammar
    grammar.take(token)
    if (depth === 1 && expected.startsWith('name')) {
      if (token !== '}') name = JSON.parse(token) as string
    } else if (depth === 1 && expected === 'comma or end') {
      if (names.includes(name)) members.set(name, { json: json + pieces.splice(0).join(''), tokens })
      else onOther?.(name)
      json = ''
      tokens = 0
    } else if ((depth > 1 || (depth === 1 && expected === 'value')) && names.includes(name)) {
      tokens++
      if (pieces.push(token) === PIECES_MAX) json += pieces.splice(0).join('')
    }
  }
  return members
}

class Grammar {
  expected: Expected = 'value'
  depth = 0
  /** For each open container, whether it is an object. */
  #isObject = new Uint8Array(64)

  take (token: string): void {
    const next = this.#after(token)
    if (next === null) throw new SyntaxError(`Unexpected ${JSON.stringify(token.slice(0, 20))}`)
    this.expected = next
  }

  #after (token: string): Expected | null {
    const { expected } = this
    const inObject = this.#isObject[this.depth - 1] === 1
    if (expected.endsWith('end') && token === (inObject ? '}' : ']')) {
      this.depth--
      return 'comma or end'
    }
    if (expected === 'comma or end') return token !== ',' ? null : inObject ? 'name' : 'value'
    if (expected === 'colon') return token === ':' ? 'value' : null
    if (token.startsWith('"')) {
      // Validate the string's escape sequences.
      JSON.parse(token)
      return expected.startsWith('name') ? 'colon' : 'comma or end'
    }
    if (expected.startsWith('name')) return null
    if (token !== '{' && token !== '[') return literal.test(token) ? 'comma or end' : null
    if (this.depth === this.#isObject.length) {
      const full = this.#isObject
      this.#isObject = new Uint8Array(2 * full.length)
      this.#isObject.set(full)
    }
    this.#isObject[this.depth++] = token === '{' ? 1 : 0
    return token === '{' ? 'name or end' : 'value or end'
  }
}

/** Splits JSON into tokens. All quotes must be closed. */
function * tokensOf (json: string): Generator<string> {
  for (let start = 0, end = 0; start < json.length; start = end) {
    const char = json[end++]!
    if (char === '"') {
      while (json[end] !== '"') end += json[end] === '\\' ? 2 : 1
      end++
    } else if (isInWord(char)) {
      while (isInWord(json[end])) end++
    }
    if (!' \t\r\n'.includes(char)) yield json.slice(start, end)
  }
}

function isInWord (char: string | undefined): boolean {
  return char !== undefined && !'"{}[],: \t\r\n'.includes(char)
}
