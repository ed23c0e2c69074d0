/** Deeper levels are not indented further, so that the result stays proportional to the text. */
const DEPTH_MAX = 32
/** A string, an empty object or array, or one character of punctuation or whitespace. */
const TOKEN = /"(?:[^"\\]|\\.)*"|[[{]\s*[\]}]|[[\]{},:\s]/g

/**
 * Indents a JSON object or array; null for any other text. It changes only whitespace, because parsing would round
 * numbers, and drop or reorder fields.
 */
export function indentJson (text: string): string | null {
  try {
    if (!(JSON.parse(text) instanceof Object)) return null
  } catch {
    return null
  }
  let depth = 0
  const newLine = (step: number): string => {
    depth += step
    return `\n${'  '.repeat(Math.min(depth, DEPTH_MAX))}`
  }
  return text.replace(TOKEN, token => {
    switch (token) {
      case '{': case '[': return token + newLine(1)
      case '}': case ']': return newLine(-1) + token
      case ',': return token + newLine(0)
      case ':': return ': '
      default: return token.startsWith('"') ? token : token.replace(/\s/g, '')
    }
  })
}
