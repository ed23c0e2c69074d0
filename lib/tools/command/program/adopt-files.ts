/** What `adopt` does about the program's files outside Level, and about the Level directories that it leaves out. */
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { unless } from '../../../files/disk.ts'
import type { Layout } from '../../../run/declarations.ts'
import { LOSS } from '../../../run/file-rules.ts'
import { readSmall } from '../../../run/files.ts'
import { FlagAdvice, levelDirectoriesIn } from '../../../run/flag-advice.ts'
import { existingStrays, UNLISTED } from '../../../run/stray-files.ts'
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
  const advice = new FlagAdvice(layout)
  const lines = new Set<string>()
  for await (const { path, isLevel } of existingStrays(layout)) {
    if (lines.size === STRAYS_SHOWN) {
      lines.add('and more')
      break
    }
    const isSmall = await readSmall(path).catch(() => undefined) !== undefined
    lines.add(`${path}: ${isLevel ? advice.onDirectory(path) : await advice.onFile(path, isSmall)}`)
  }
  if (lines.size === 0) return files
  throw new UsageError(
    `The next machine would lack these files. Declare them, here and for 'run', or move them away. ${LOSS}: ` +
      `see docs/existing-programs.md#does-your-program-qualify\n  ${[...lines].join('\n  ')}`
  )
}

/** The Level directories that a `--local` covers, and the undeclared ones next to a declared path. */
export async function leftOutDirectories (layout: Layout): Promise<string[]> {
  const found = new Set<string>()
  for (const { kind, path } of layout.all) {
    if (kind === 'local') for await (const directory of levelDirectoriesIn(path)) found.add(directory)
  }
  for (const parent of new Set(layout.replicated.map(({ path }) => dirname(path)))) {
    for (const entry of await unless(UNLISTED, readdir(parent, { withFileTypes: true })) ?? []) {
      const path = join(parent, entry.name)
      if (entry.isDirectory() && existsSync(join(path, 'CURRENT'))) found.add(path)
    }
  }
  return [...found].filter(path => path !== layout.node && layout.nameAt(path) === undefined).sort()
}
