/** The committed fixtures of the releases, and what their maker and their tests share. Needs no git history. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tape'
import type { Changed, Piece } from '../../index.ts'
import { Replicator } from '../../index.ts'
import type { Restored, RestoreOptions, Verified } from '../../lib/add-ons/archive/index.ts'
import type { Release } from './releases.ts'
import { fixturePath } from './releases.ts'
import type { Facts, SceneName, SceneNode } from './scene.ts'
import { casts, Scene } from './scene.ts'

/** Thousands of years: it never ends, whenever the tests run. */
export const LONG_TTL_MS = 2 ** 47

export interface ExpiringFacts {
  /** The fencing token of the lock that each node held, under its own name. */
  tokens: Record<string, number>
}

export interface AutopilotFacts {
  /** The id that each node had last. */
  ids: Record<string, string>
  /** The `autopilot/state.json` of each node. */
  states: Record<string, { cluster: string, id: string, repairedAt: number | null, expulsions: object[] }>
}

export interface FeedRange { sublevel?: string, gte?: string, lt?: string }
export type FeedItem = Changed<string, string> | Piece<string, string>

export const feedRanges: readonly FeedRange[] = [{}, { sublevel: 'texts' }, { gte: 'k2', lt: 'l' }]

export interface FollowingFacts {
  /** What the release gave after `since`, up to the end of its log. */
  feeds: Array<{ range: FeedRange, since: string, items: FeedItem[] }>
  /** The first piece of a snapshot of the sublevel `large`. */
  piece: { position: string, keys: string[] }
}

export const archives: ReadonlyArray<{ name: string, key: string | undefined }> = [
  { name: 'plain', key: undefined },
  { name: 'encrypted', key: '0123456789abcdef'.repeat(4) }
]

export interface Moment {
  /** Empty: the newest. */
  to: { checkpoint?: string, position?: number, time?: number }
  /** What the database held then. */
  entries: Array<[string, string]>
  /** What `restore()` of the release resolved with. */
  restored: Restored
}

export interface ArchivingFacts {
  archives: Record<string, { verified: Verified, moments: Moment[] }>
}

/** The entries of the scene `dumping`, in the order of their keys. */
export const dumpedEntries: ReadonlyArray<{ key: Buffer, value: Buffer, ttlMs?: number }> = [
  { key: Buffer.from('!sessions!expiring'), value: Buffer.from('{"user":1}'), ttlMs: LONG_TTL_MS },
  { key: Buffer.from('!sessions!lasting'), value: Buffer.from('{"user":2}') },
  { key: Buffer.from('expiring'), value: Buffer.from('größer\n'), ttlMs: LONG_TTL_MS / 2 },
  { key: Buffer.from('lasting'), value: Buffer.from('') },
  { key: Buffer.from([0xfe, 0]), value: Buffer.from([0xff, 0]), ttlMs: LONG_TTL_MS / 4 },
  { key: Buffer.from([0xfe, 1]), value: Buffer.from([0xff, 1]) }
]

export function readFixture<T> (release: Release, name: string): T {
  return JSON.parse(readFileSync(fixturePath(release, `${name}.json`), 'utf8')) as T
}

/** A copy of what the release left in this scene, for nodes of this version. */
export function unpack<More = object> (t: Test, release: Release, name: SceneName): { scene: Scene, facts: More } {
  const directory = mkdtempSync(join(tmpdir(), 'quorum-level-'))
  execFileSync('tar', ['-xzmf', fixturePath(release, `${name}.tar.gz`), '-C', directory])
  const facts = readFixture<Facts & More>(release, name)
  const scene = new Scene(Replicator, casts[name], directory, facts)
  t.teardown(async () => {
    await scene.closeAll()
    rmSync(directory, { recursive: true })
  })
  return { scene, facts }
}

/** All that a feed gives now, without the items that only advance its position. */
export async function readFeed (node: SceneNode, { sublevel, ...bounds }: FeedRange, since?: string): Promise<FeedItem[]> {
  await node.sync()
  const db = sublevel === undefined ? node.db : node.db.sublevel(sublevel)
  const items: FeedItem[] = []
  for await (const item of node.changes<string, string>({ ...bounds, db, since, live: false })) if (item.changes?.length !== 0) items.push(item)
  return items
}

export async function whenGone (node: SceneNode, keys: string[]): Promise<void> {
  while ((await node.db.hasMany(keys)).includes(true)) await delay(20)
}

export function targetOf ({ to: { checkpoint, position, time } }: Pick<Moment, 'to'>): RestoreOptions['to'] {
  return time === undefined ? checkpoint ?? position : new Date(time)
}

/** Without the keys of locks and checkpoints, which are not restored. */
export async function userEntries (db: { iterator: () => { all: () => Promise<Array<[string, string]>> } }): Promise<Array<[string, string]>> {
  return (await db.iterator().all()).filter(([key]) => !/^!(quorum-level-archive|locks)!/.test(key))
}
