import { parseExact } from '../../http-api/json-numbers.ts'

/**
 * Parses a reply's lines of JSON, of which the last has `end` or `error`. Once over `bytesMax` bytes and at least one
 * line have arrived, it cancels the reply, which stops the node's read, and adds `{ end: { isCut: true } }`.
 */
export async function readLines (body: ReadableStream<Uint8Array>, bytesMax: number): Promise<any[]> {
  const [reader, decoder] = [body.getReader(), new TextDecoder()]
  const lines: any[] = []
  const hasEnded = (): boolean => (lines.at(-1)?.end ?? lines.at(-1)?.error) !== undefined
  let unfinished = ''
  for (let bytes = 0; bytes <= bytesMax || lines.length === 0 || hasEnded();) {
    const { done, value } = await reader.read()
    const texts = (done ? '\n' : decoder.decode(value, { stream: true })).split('\n')
    texts[0] = unfinished + texts[0]
    unfinished = texts.pop()!
    for (const text of texts) if (text !== '') lines.push(parseExact(text))
    if (done && !hasEnded()) throw new Error('the reply was cut')
    if (done) return lines
    bytes += value.length
  }
  await reader.cancel()
  return [...lines, { end: { isCut: true } }]
}
