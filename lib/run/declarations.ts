/** The declarations of a program's directories and files: which are replicated, and under which names. */
import { realpath } from 'node:fs/promises'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { unless } from '../files/disk.ts'
import type { Kind } from './catalog.ts'
import { componentsOf, nameIn } from './catalog.ts'
import { isWithin, LOSS } from './file-rules.ts'
import { SetupError } from './setup-error.ts'

export const flagOf: Readonly<Record<Kind | 'file', string>> =
  { directory: '--level', folder: '--level-folder', file: '--file' }

export interface Declaration {
  readonly kind: Kind | 'file' | 'local'
  /** Empty for a local one. */
  readonly name: string
  /** Absolute. */
  readonly path: string
  /** The path as it was typed. A relative one follows the working directory. */
  readonly given?: string
}

/** A path leads through a link in a replicated folder. */
export class LinkError extends SetupError {}

/** The declarations with their links resolved. A deployment may change those, so each term resolves them again. */
export class Layout {
  /** The real path of the node's directory. */
  readonly node: string
  /** The real path of the program's working directory. */
  readonly cwd: string
  /** The longest path first, since the innermost declaration decides. */
  readonly #declarations: readonly Declaration[]
  /** The declared paths, with all links resolved but a last one. */
  readonly #ownPaths: ReadonlySet<string>

  /** Rejects if the paths contradict each other, or the node's `directory`. */
  static async resolve (declared: readonly Declaration[], directory: string, cwd = process.cwd()): Promise<Layout> {
    const declarations = declared.map(one => ({ ...one, path: resolve(cwd, one.given ?? one.path) }))
    const all = await Promise.all(declarations.map(async one => ({ ...one, path: await realPathOf(one.path) })))
    const node = await realPathOf(resolve(directory))
    for (const [i, { kind, path }] of all.entries()) {
      if (all.findIndex(other => other.path === path) < i) throw new SetupError(`${path} is declared twice`)
      if (isWithin(node, path) || (kind !== 'local' && isWithin(path, node))) {
        throw new SetupError(`The node needs a directory of its own, apart from the program's ${path}`)
      }
    }
    const ownPaths = await Promise.all(declarations.map(({ path }) => ownPathOf(path)))
    return new Layout(all.sort((a, b) => b.path.length - a.path.length), new Set(ownPaths), node, cwd)
  }

  private constructor (
    declarations: readonly Declaration[], ownPaths: ReadonlySet<string>, node: string, cwd: string
  ) {
    this.node = node
    this.cwd = cwd
    this.#declarations = declarations
    this.#ownPaths = ownPaths
  }

  get all (): readonly Declaration[] { return this.#declarations }
  get files (): Declaration[] { return this.all.filter(({ kind }) => kind === 'file') }
  /** The replicated directories and folders. */
  get replicated (): Declaration[] { return this.all.filter(({ kind }) => kind === 'directory' || kind === 'folder') }

  /** The declaration that covers a Level directory's real path. No pattern does, since a caller may choose the name. */
  ownerOf (path: string): Declaration | undefined {
    return this.#declarations.find(one =>
      one.kind === 'directory' ? one.path === path : one.kind !== 'file' && isWithin(one.path, path))
  }

  /** Whether a declaration is a link to this real path. */
  isLinkTarget (path: string): boolean { return this.ownerOf(path)?.path === path && !this.#ownPaths.has(path) }

  /** The name of the replicated directory at a real path; undefined if that is local or undeclared. */
  nameAt (path: string): string | undefined {
    const owner = this.ownerOf(path)
    return owner === undefined || owner.kind === 'local' ? undefined : nameIn(owner.name, relative(owner.path, path))
  }

  /**
   * Rejects if an absolute path leads through an undeclared link in a replicated folder. Links are not replicated, so
   * another machine would take the path for a new directory, and begin it empty.
   */
  async assertNoLinkOn (path: string): Promise<void> {
    if (await realPathOf(path) === path) return
    const own = await ownPathOf(path)
    if (this.ownerOf(dirname(own))?.kind === 'folder' && !this.#ownPaths.has(own) && await realPathOf(own) !== own) {
      throw new LinkError(
        `${own} is a link in a replicated folder, which other machines would lack. Remove it, or declare the link's ` +
          'own path, which also declares its target: with --level or --level-folder to replicate that, or with ' +
          `--local. ${LOSS}`
      )
    }
    await this.assertNoLinkOn(dirname(path))
  }

  /** Undefined if the name is not declared. */
  pathOf (name: string): string | undefined {
    const [declared, ...components] = componentsOf(name)
    const owner = this.replicated.find(one => one.name === declared)
    return owner && join(owner.path, ...components)
  }
}

/** Resolves the links of an absolute path, whose last components need not exist. */
export async function realPathOf (path: string): Promise<string> {
  return await unless(['ENOENT', 'ENOTDIR'], realpath(path)) ?? await ownPathOf(path)
}

/** Resolves the links of a path's parent. */
async function ownPathOf (path: string): Promise<string> {
  return join(await realPathOf(dirname(path)), basename(path))
}
