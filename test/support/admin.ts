/** Nodes in this process with admin routes, and the commands that reach them. */
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import type { ReplicatorOptions } from '../../index.ts'
import { Replicator } from '../../index.ts'
import { monitor } from '../../lib/add-ons/monitor/index.ts'
import type { Ended } from './run-command.ts'
import { runCommand } from './run-command.ts'

export const TOKEN = 'the-admin-token-of-this-test'

/** Resolves with `127.0.0.1:PORT`. */
export async function serve (t: Test, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  t.teardown(() => { server.close().closeAllConnections() })
  await once(server, 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

export interface Desk {
  readonly folder: string
  /** The option that gives the token. */
  readonly token: readonly string[]
  /** Words with spaces between them, and those that may have their own. */
  readonly run: (line: string, ...more: string[]) => Promise<Ended>
  /** On a terminal, where somebody types `answer`. */
  readonly ask: (answer: string, line: string) => Promise<Ended>
  readonly pipe: (input: string | Uint8Array, line: string) => Promise<Ended>
}

/** A temporary folder with the token in a file, and commands that have it. */
export async function deskOf (t: Test): Promise<Desk> {
  const folder = await mkdtemp(join(tmpdir(), 'quorum-level-admin-'))
  t.teardown(async () => { await rm(folder, { recursive: true, force: true }) })
  const token = ['--token-file', join(folder, 'token')]
  await writeFile(join(folder, 'token'), `${TOKEN}\n`)
  return {
    folder,
    token,
    run: async (line, ...more) => await runCommand([...line.split(' '), ...more, ...token]),
    ask: async (answer, line) => await runCommand([...line.split(' '), ...token], true, answer),
    pipe: async (input, line) => await runCommand([...line.split(' '), ...token], false, input)
  }
}

/** A cluster of one. `logged`: its warnings. */
export async function startNode (t: Test, options: ReplicatorOptions = {}) {
  const logged: string[] = []
  const db = new MemoryLevel<string, string>()
  const logger = { debug () {}, info () {}, warn: (text: string) => logged.push(text), error: (text: string) => logged.push(text) }
  const replicator = Replicator(db, { name: 'a', logger, ...options })
  const node = await serve(t, monitor(replicator, { adminToken: TOKEN }))
  t.teardown(async () => { await db.close() })
  await replicator.ready()
  return { db, replicator, node, logged }
}

/** The values of `--json`. */
export function valuesOf ({ stdout }: Pick<Ended, 'stdout'>): any[] {
  return stdout.split('\n').filter(line => line !== '').map(line => JSON.parse(line))
}

export async function fill (db: Pick<MemoryLevel, 'batch'>, prefix: string, count: number, value = 'v'): Promise<void> {
  await db.batch(Array.from({ length: count }, (_, i) => ({ type: 'put', key: prefix + String(i).padStart(5, '0'), value })))
}
