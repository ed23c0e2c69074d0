/** What most tests need: directories, clusters in this process, waiting, error codes, and the manual's examples. */
import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import { Replicator } from '../../index.ts'
import type { ReplicatorOptions } from '../../index.ts'
import type { Database, MemoryReplicator } from '../unit/replicator/trio.ts'
import { addressOf, Switchboard } from '../unit/replicator/trio.ts'

type Cleanup = () => unknown
const cleanups = new WeakMap<Test, Cleanup[]>()

/** Like `t.teardown()`, but in reverse order: a database closes before its directory is removed. */
export function defer (t: Test, cleanup: Cleanup): void {
  const known = cleanups.get(t)
  if (known !== undefined) {
    known.push(cleanup)
    return
  }
  const stack = [cleanup]
  cleanups.set(t, stack)
  t.teardown(async () => {
    for (const step of stack.reverse()) {
      try {
        await step()
      } catch (error) {
        t.error(error, 'the test cleans up')
      }
    }
  })
}

/** An empty directory that is removed after the test. */
export async function tempDirectory (t: Test): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  defer(t, () => rm(directory, { recursive: true, force: true, maxRetries: 5 }))
  return directory
}

export interface ClusterOptions extends ReplicatorOptions {
  /** `'disk'` is classic-level in a temporary directory. Default: `'memory'`. */
  store?: 'memory' | 'disk'
}

export interface TestNode {
  readonly name: string
  /** Its address on the `board`. */
  readonly port: number
  /** Null in memory. */
  readonly directory: string | null
  readonly db: Database
  readonly replicator: MemoryReplicator
}

export interface TestCluster {
  readonly a: TestNode
  readonly b: TestNode
  readonly c: TestNode
  readonly nodes: readonly TestNode[]
  /** Cuts and restores connections. */
  readonly board: Switchboard
  /**
   * Starts a node that knows a, b and c, and does not wait for it. With a name that was used before, it takes that
   * address and that directory: close the earlier database first.
   */
  start (name: string, options?: ReplicatorOptions, storeOptions?: object): TestNode
}

/** Three ready members in this process, which close after the test. */
export async function cluster (t: Test, { store = 'memory', ...shared }: ClusterOptions = {}): Promise<TestCluster> {
  const root = store === 'disk' ? await tempDirectory(t) : null
  const board = new Switchboard()
  const names = ['a', 'b', 'c']
  const started: TestNode[] = []
  defer(t, () => Promise.all(started.map(async ({ db, replicator }) => {
    await replicator.close()
    await db.close()
  })))

  function start (name: string, options: ReplicatorOptions = {}, storeOptions: object = {}): TestNode {
    if (!names.includes(name)) names.push(name)
    const port = names.indexOf(name) + 1
    const address = addressOf(port)
    const directory = root === null ? null : join(root, name)
    const db = (directory === null ? new MemoryLevel() : new ClassicLevel(directory, storeOptions)) as Database
    const peers = [1, 2, 3].filter(other => other !== port).map(addressOf)
    const replicator = Replicator(db, { name, ...address, peers, transport: board.transport(port), ...shared, ...options })
    board.add({ db, replicator, address })
    const node = { name, port, directory, db, replicator }
    started.push(node)
    return node
  }

  const nodes = [start('a'), start('b'), start('c')] as const
  await Promise.all(nodes.map(({ replicator }) => replicator.ready()))
  return { a: nodes[0], b: nodes[1], c: nodes[2], nodes, board, start }
}

type Truthy<T> = Exclude<T, false | null | undefined | 0 | ''>

/** Polls until `condition` gives a truthy value, and returns that. After the timeout, the error quotes the condition. */
export async function eventually<T> (condition: () => T | Promise<T>, timeoutMs = 60_000): Promise<Truthy<T>> {
  const deadline = performance.now() + timeoutMs
  while (true) {
    const value = await condition()
    if (value) return value as Truthy<T>
    if (performance.now() > deadline) throw new Error(`Still false after ${timeoutMs} ms: ${String(condition)}`)
    await delay(10)
  }
}

/** The `code` of what a promise rejects with or a function throws, else that error's name, or `'resolved'`. */
export async function errorCode (attempt: PromiseLike<unknown> | (() => unknown)): Promise<string> {
  try {
    await (typeof attempt === 'function' ? attempt() : attempt)
    return 'resolved'
  } catch (error) {
    return (error as { code?: string }).code ?? (error as Error).name
  }
}

export interface ManualPage {
  /** The code block that follows `<!-- runs: name -->`. */
  block (name: string): string
  /**
   * Runs that block with the variables of `scope`, and returns the value of the expression `result`. Its imports are
   * dropped, so `scope` supplies their names too. So is the word `export`.
   */
  run<Result = unknown> (name: string, scope?: object, result?: string): Promise<Result>
}

const AsyncFunction = (async () => {}).constructor as new (...source: string[]) => (...args: unknown[]) => Promise<any>

/** The text of a page's section with this second-level heading, including its subsections. */
export function sectionOf (path: string, title: string): string {
  const section = readFileSync(path, 'utf8').split(/^(?=## )/m).find(text => text.startsWith(`## ${title}\n`))
  if (section === undefined) throw new RangeError(`${path} has no section "${title}"`)
  return section
}

/** The examples of a page of the manual, as they are printed. */
export function manual (path: string): ManualPage {
  const found = readFileSync(path, 'utf8').matchAll(/<!-- runs: (.+?) -->\n```\w*\n(.*?)^```/gms)
  const blocks = new Map([...found].map(([, name, code]) => [name, code]))

  function block (name: string): string {
    const code = blocks.get(name)
    if (code === undefined) throw new RangeError(`${path} has no example "${name}"`)
    return code
  }

  async function run<Result> (name: string, scope: object = {}, result = ''): Promise<Result> {
    const body = `${block(name).replace(/^import .*|^export /gm, '')}\nreturn ${result}`
    return await new AsyncFunction(...Object.keys(scope), `{\n${body}\n}`)(...Object.values(scope))
  }

  return { block, run }
}
