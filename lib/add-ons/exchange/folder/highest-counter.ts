import type { Folder } from '../../folders/folder.ts'
import { contentOf, decodeHead, FILE_BYTES_MAX, parseName } from './files.ts'

/** Headers are read concurrently, because a write may be waiting. */
const READERS = 16

/** The highest counter of a writer in the headers of a folder. Rejects if one of them cannot be read. */
export async function highestCounterIn (
  folder: Folder, key: Uint8Array | null, writer: string, signal: AbortSignal
): Promise<number> {
  const names = [...await folder.list()].filter(name => parseName(name)?.part === 'head')
  let highest = 0
  await Promise.all(Array.from({ length: READERS }, async () => {
    for (let name = names.pop(); name !== undefined; name = names.pop()) {
      signal.throwIfAborted()
      const { header } = decodeHead(await contentOf(name, await folder.read(name, FILE_BYTES_MAX), key))
      highest = Math.max(highest, header.vector.get(writer) ?? 0)
    }
  }))
  return highest
}
