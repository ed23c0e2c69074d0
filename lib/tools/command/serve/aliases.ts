/** A client may use the bytes of its secret's file as they are, so a node also accepts those. */
import { markedEncodingOf } from '../../../files/text.ts'
import { unique } from '../secret.ts'

const BOM = '\uFEFF'

/** The files that a client may have for `secret`, which is in line `i` of `lines`, the text of `file`. */
export function aliasesOf (secret: string, file: Buffer, lines: readonly string[], i: number): Buffer[] {
  const windows = `${BOM}${secret}\r\n`
  const usual = [`${secret}\n`, `${secret}\r\n`, windows].map(text => Buffer.from(text))
  const alone = aloneIn(lines, i)
  const saved = alone.trim() === secret ? [savedLike(file, alone)] : []
  return unique([Buffer.from(secret), ...saved, ...usual, Buffer.from(windows, 'utf-16le')]).slice(1)
}

/** The text as it was before a rotation: only this line, without `read-write`, with the blank lines around it. */
function aloneIn (lines: readonly string[], i: number): string {
  const before = lines.slice(0, i).join('')
  const line = lines[i]?.replace(/\s+read-write/, '')
  const after = /^([^\S\r\n]*([\r\n]|$))*/.exec(lines.slice(i + 1).join(''))?.[0] ?? ''
  return `${before.trim() === '' ? before : ''}${line}${after}`
}

function savedLike (file: Buffer, text: string): Buffer {
  const encoding = markedEncodingOf(file)
  if (encoding === null) return Buffer.from(text)
  return encoding === 'utf-16be' ? Buffer.from(BOM + text, 'utf-16le').swap16() : Buffer.from(BOM + text, encoding)
}
