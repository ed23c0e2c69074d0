import type { Layout } from '../../../run/declarations.ts'
import { readSmall } from '../../../run/files.ts'
import { adviceOn, existingStrays } from '../../../run/stray-files.ts'
import { UsageError } from '../command.ts'

const STRAYS_SHOWN = 20

/** Resolves with the contents of each `--file` that exists. Rejects if the next machine would lack any other file. */
export async function readDeclaredFiles (layout: Layout, allowsMissing: boolean): Promise<Map<string, Buffer>> {
  const files = new Map<string, Buffer>()
  for (const { name, path } of layout.files) {
    const contents = await readSmall(path)
    if (contents === undefined) throw new UsageError(`--file takes a regular file of at most 1 MiB, not ${path}`)
    if (contents !== null) files.set(name, contents)
    else if (!allowsMissing) {
      throw new UsageError(`${path} does not exist. If the program has yet to write it, add --allow-empty`)
    }
  }
  const lines = new Set<string>()
  for await (const path of existingStrays(layout)) {
    if (lines.size === STRAYS_SHOWN) {
      lines.add('and more')
      break
    }
    lines.add(`${path}: ${adviceOn(path, layout, await readSmall(path).catch(() => undefined) !== undefined)}`)
  }
  if (lines.size === 0) return files
  throw new UsageError(
    "The next machine would lack these files, which are outside Level. Declare them, here and for 'run', or move " +
      `them away:\n  ${[...lines].join('\n  ')}`
  )
}
