/**
 * Writes a dump to standard output so that `load` refuses it unless it is complete: a pipeline hides the exit code.
 * Until the end, every write stops inside an entry, so that holds even after SIGKILL, or while a pipe is full.
 */
import type { Output } from '../output.ts'
import { withExitHook } from './temporary.ts'

const INCOMPLETE = '{"error":"This dump is incomplete"}\n'
const ENTRY_END = '}\n'
const NEWLINE = 0x0a
/** Linux writes up to this many bytes to a pipe atomically. */
const PIPE_BYTES = 4096

/** `exportTo` passes whole lines to `write`. */
export async function streamDump (
  output: Output, exportTo: (write: (lines: string) => Promise<void>) => Promise<unknown>
): Promise<void> {
  const bytesMax = output.isFile ? Infinity : PIPE_BYTES
  let withheld = ''

  async function write (lines: string): Promise<void> {
    if (lines === '') return
    const bytes = Buffer.from(withheld + lines.slice(0, -ENTRY_END.length))
    withheld = ENTRY_END
    for (let start = 0, end = 0; start < bytes.length; start = end) {
      end = Math.min(bytes.length, start + bytesMax)
      while (end < bytes.length && !isInsideEntry(bytes, end)) end--
      await output.writeThrough(bytes.subarray(start, end))
    }
  }

  /** Marks an empty dump as incomplete, since it would look valid. The process is exiting, so errors are ignored. */
  function onEarlyEnd (): void {
    if (withheld === '') void Promise.allSettled([output.write(INCOMPLETE)])
  }

  try {
    await withExitHook(onEarlyEnd, () => exportTo(write))
  } catch (error) {
    await output.write(withheld + INCOMPLETE)
    throw error
  }
  await output.write(withheld)
}

/** Whether a cut before this byte leaves an entry open, and splits no character. */
function isInsideEntry (bytes: Buffer, at: number): boolean {
  return bytes[at - 1] !== NEWLINE && bytes[at] !== NEWLINE && (bytes.readUint8(at) & 0xc0) !== 0x80
}
