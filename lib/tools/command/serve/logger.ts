import type { Logger } from '../../../../index.ts'
import type { Output } from '../output.ts'
import { printableInLine, printableJson } from '../printable.ts'

/** An error comes again at each dial. */
const REPEAT_MS = 60_000

/** Writes lines to standard error, as JSON with `--json`. The same error is written at most once a minute. */
export function loggerOf (output: Output): Logger {
  const errors = new Map<string, number>()
  const write = (level: string, text: string): void => {
    const [time, message] = [new Date().toISOString(), text.replace(/^quorum-level( \(.*?\))?: /, '')]
    if (output.isJson) output.note(printableJson({ time, level, message }))
    else output.note(`${time} ${level} ${printableInLine(message)}`)
  }
  return {
    debug () {},
    info (text) { write('info', text) },
    warn (text) { write('warn', text) },
    error (text) {
      const now = performance.now()
      for (const [known, at] of errors) if (now - at >= REPEAT_MS) errors.delete(known)
      if (errors.has(text)) return
      errors.set(text, now)
      write('error', text)
    }
  }
}
