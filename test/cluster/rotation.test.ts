/** The procedure of docs/security.md, with this version and each release in one process, over TCP. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../index.ts'
import type { ReplicatorOptions } from '../../index.ts'
import { freeAddresses } from '../support/cluster/in-process.ts'
import { releasedEntry } from '../support/released.ts'
import { mixedReleases } from '../support/left-out.ts'

const timeout = 120_000
const [old, fresh] = ['the secret that has leaked', 'the secret that replaces it']

interface Node {
  db: ClassicLevel
  readonly make: typeof Replicator
  readonly options: ReplicatorOptions
  replicator?: Replicator
}

async function until (condition: () => boolean): Promise<void> {
  for (const end = Date.now() + timeout / 2; !condition(); await sleep(5)) {
    if (Date.now() > end) throw new Error(`Never true: ${String(condition)}`)
  }
}

for (const release of [null, ...mixedReleases]) {
  test(`rotation: three rounds of restarts, with a member of ${release?.name ?? 'this version'}`, { timeout }, async (t) => {
    const third: typeof Replicator = release === null ? Replicator : (await import(releasedEntry(release))).Replicator
    const peers = await freeAddresses(3)
    const patience = { writeTimeoutMs: 60_000, readTimeoutMs: 60_000 }
    const root = await mkdtemp(join(tmpdir(), 'quorum-level-'))
    const create = (name: string, make: typeof Replicator, options: ReplicatorOptions): Node =>
      ({ db: new ClassicLevel(join(root, name)), make, options: { peers, ...patience, ...options } })
    const members = peers.map((address, i) => create(String(i), i === 2 ? third : Replicator, { ...address, minConsensus: 1 }))
    const [a, b, c] = members as [Node, Node, Node]
    const observer = create('observer', Replicator, { role: 'observer' })
    const refusals: string[] = []
    const statsOf = (node: Node) => (node.replicator as Replicator).stats()
    const stop = async ({ db, replicator }: Node): Promise<void> => {
      await replicator?.close()
      await db.close()
    }
    t.teardown(async () => {
      for (const node of [observer, ...members]) await stop(node)
      await rm(root, { recursive: true })
    })

    const start = async (node: Node, secret: string | string[]): Promise<void> => {
      if (node.db.status === 'closed') node.db = new ClassicLevel(node.db.location)
      node.replicator = node.make(node.db, { ...node.options, secret }).on('error', (error: Error & { code?: string }) => {
        if (error.code === 'LEVEL_UNAUTHORIZED') refusals.push(error.message)
      })
      if (node.options.port !== undefined) await node.replicator.listen(node.options.port)
    }
    const keys: string[] = []
    const write = async ({ db }: Node): Promise<void> => {
      const key = String(keys.length).padStart(3, '0')
      keys.push(key)
      await db.put(key, '')
    }
    /** The others write meanwhile. A rejected write fails the test. */
    const restart = async (node: Node, secret: string | string[]): Promise<void> => {
      const others = members.filter(other => other !== node)
      await Promise.all([stop(node), ...others.map(write)])
      await Promise.all([start(node, secret), ...others.map(write)])
      await node.replicator?.ready()
      await until(() => members.every(member => statsOf(member).live.length === 3 &&
        statsOf(member).peers.filter(({ connected, observer }) => connected && !observer).length === 2))
      await write(node)
    }
    const usersOfSecond = (): string[] => [a, b].flatMap(node => statsOf(node).peers.filter(({ secret }) => secret === 1).map(({ id }) => id))

    await Promise.all([...members, observer].map(node => start(node, old)))
    await write(observer)

    for (const node of members) await restart(node, [old, fresh])
    t.same(statsOf(a).secrets[1], { connections: 0, lastUsed: null }, 'the new secret is accepted, and not used yet')

    // A release before 0.3.0 knows one secret. It changes first, and its own dials keep it connected.
    await restart(c, [fresh, old])
    for (const node of [a, b]) await restart(node, [fresh, old])
    await until(() => usersOfSecond().length === 2)
    t.same(usersOfSecond(), [statsOf(observer).id, statsOf(observer).id], 'the members show who still has the old one')
    await write(observer)

    await restart(observer, fresh)
    await until(() => usersOfSecond().length === 0)
    for (const node of [a, b]) {
      const use = statsOf(node).secrets[1]
      t.same([use?.connections, typeof use?.lastUsed], [0, 'number'], 'the old one is no longer in use')
    }

    for (const node of members) await restart(node, fresh)
    // Without this, an observer's reads may be stale.
    await observer.replicator?.sync()
    for (const { db } of [...members, observer]) t.same(await db.keys().all(), keys)
    t.same(refusals, [], 'no connection was refused')

    refusals.length = 0
    await stop(observer)
    await start(observer, old)
    await until(() => refusals.length > 0)
    t.same(statsOf(observer).peers.filter(({ connected }) => connected), [], 'the old secret is refused now')
  })
}
