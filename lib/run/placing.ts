/** Makes this machine's disk show the cluster's directories. */
import { makeDirectory } from '../files/disk.ts'
import type { Catalog } from './catalog.ts'
import type { Layout } from './declarations.ts'
import { LinkError, realPathOf } from './declarations.ts'
import { nameErrorOf } from './level-error.ts'
import type { Log } from './log.ts'
import type { Found, Placeholder } from './placeholder.ts'
import { assertUnused, contentsOf, writePlaceholder } from './placeholder.ts'

const CONCURRENT_PLACEHOLDERS = 32

/**
 * Writes the placeholders that are not among `found`. Resolves with the names in folders that this machine cannot have,
 * as when it has a file of that name. A caller may have chosen such a name, so it must not keep the program from
 * running.
 */
export async function placeMissing (
  catalog: Catalog, found: readonly Found[], layout: Layout, log: Log
): Promise<Set<string>> {
  for (const { kind, path } of layout.replicated) if (kind === 'folder') await makeDirectory(path)
  const [placed, blocked] = [new Set(found.map(({ name }) => name)), new Set<string>()]
  const missing = [...catalog.directories]
    .flatMap(([name, state]) => state === 'present' && !placed.has(name) ? name : [])
  async function tryPlacing (name: string, path: string): Promise<void> {
    try {
      await place({ id: catalog.id, name }, path, layout)
    } catch (error) {
      const why = error instanceof LinkError ? 'It leads through a link' : nameErrorOf(error)
      if (why === undefined || !name.includes('/')) throw error
      blocked.add(name)
      const message = `The cluster has the directory '${name}', but this machine cannot have ${path} (${why}). ` +
        'While the program runs here, it cannot open that directory. Move whatever is in the way'
      log.write('error', message, { event: 'directory-blocked', name })
    }
  }
  while (missing.length > 0) {
    await Promise.all(missing.splice(-CONCURRENT_PLACEHOLDERS).map(async name => {
      const path = layout.pathOf(name)
      // The record of a declaration can be deleted.
      if (path !== undefined) await tryPlacing(name, path)
    }))
  }
  return blocked
}

/** Rejects if the path holds anything but this placeholder. */
export async function place (placeholder: Placeholder, path: string, layout: Layout): Promise<void> {
  const { id, name } = placeholder
  if (layout.nameAt(await realPathOf(path)) !== name) {
    await layout.assertNoLinkOn(path)
    throw new Error(`The cluster has '${name}', but on this machine a link or another declaration covers ${path}`)
  }
  const contents = contentsOf(path)
  assertUnused(path, name, contents, id)
  if (contents === null) await writePlaceholder(path, placeholder)
}
