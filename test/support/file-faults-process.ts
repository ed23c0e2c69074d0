/**
 * Opens a node on classic-level, writes, closes it, and does all that again, while the Nth call of `node:fs` fails with
 * EIO. Then it checks the store on a healthy disk, and goes on with the next N. LevelDB's own calls do not fail.
 * Prints each N, and exits with an error at the first wrong result. The argument is a `FileFaults` as JSON.
 */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { Replicator } from '../../index.ts'

export interface FileFaults {
  readonly directory: string
  /** A node with autopilot only opens and closes, because it has no cluster here. */
  readonly kind: 'root' | 'sublevel' | 'autopilot'
  /** Whether all calls after the Nth fail too. */
  readonly isLasting: boolean
  /** The last digits of the values of N to try. */
  readonly digits: readonly number[]
}

type Call = (...args: any[]) => any

const { directory, kind, isLasting, digits } = JSON.parse(process.argv[2] as string) as FileFaults
const CALLS = [
  'access', 'close', 'datasync', 'fdatasync', 'fstat', 'fsync', 'link', 'lstat', 'mkdir', 'open', 'read', 'readdir',
  'readFile', 'rename', 'rm', 'rmdir', 'stat', 'statfs', 'sync', 'truncate', 'unlink', 'write', 'writeFile', 'writev'
]
const logger = { debug () {}, info () {}, warn () {}, error () {} }
const transport = (): never => { throw new Error('There is no network') }
let calls = 0
let firstFailure = Infinity
/** Keeps the garbage collector from closing a leaked handle. */
const handles: object[] = []

function nextError (syscall: string): Error | null {
  calls++
  if (isLasting ? calls < firstFailure : calls !== firstFailure) return null
  return Object.assign(new Error(`EIO: i/o error, ${syscall}`), { code: 'EIO', syscall })
}

/** As on Linux, a `close` that fails has released its descriptor. */
function injectFaults (target: object, suffix: string, fail: (error: Error, run: Call, args: any[]) => unknown): void {
  for (const name of CALLS) {
    const original = (Reflect.get(target, name + suffix) as Call | undefined)?.bind(target)
    if (original === undefined) continue
    Reflect.set(target, name + suffix, (...args: unknown[]) => {
      const error = nextError(name)
      if (error === null) return original(...args)
      return fail(error, () => name === 'close' && (target === fs ? closeSync : original)(args[0] as number), args)
    })
  }
}

async function reject (error: Error, release: Call): Promise<never> {
  await release()
  throw error
}

const { closeSync, writeSync, promises: { open } } = fs
fs.promises.open = async (...args) => {
  const handle = await open(...args)
  handles.push(handle)
  injectFaults(handle, '', reject)
  return handle
}
injectFaults(fs.promises, '', reject)
injectFaults(fs, '', (error, release, args) => { reject(error, release).catch(args.at(-1)) })
injectFaults(fs, 'Sync', (error, release) => { release(); throw error })
syncBuiltinESMExports()

function openFiles (): string[] {
  if (process.platform !== 'linux') return []
  return fs.readdirSync('/proc/self/fd').map(fd => `/proc/self/fd/${fd}`).filter(link => fs.existsSync(link))
    .map(link => fs.readlinkSync(link)).filter(path => path.startsWith(fs.realpathSync(directory)))
}

/** Resolves with whether there was an Nth call. */
async function failCall (n: number): Promise<boolean> {
  const root = new ClassicLevel(join(directory, String(n)))
  const db = kind === 'sublevel' ? root.sublevel('part') as unknown as typeof root : root
  const options = kind === 'autopilot' ? { autopilot: { members: 3 }, peers: ['127.0.0.1:1'], transport } : {}
  const replicator = Replicator(db, { name: 'a', logger, ...options }).on('error', () => {})
  const acknowledged: string[] = []
  async function write (keys: string[]): Promise<void> {
    await root.open()
    await db.open()
    if (kind === 'autopilot') return
    await replicator.ready()
    // These are left for `close()`. With an old snapshot, each read and each release reads the MANIFEST.
    db.snapshot()
    for (const key of keys) {
      await db.put(key, key)
      acknowledged.push(key)
      await db.iterator().next()
    }
  }

  calls = 0
  firstFailure = n
  for (const keys of [['a', 'b', 'c'], ['d']]) {
    await write(keys).catch((error: unknown) => { if (calls < n) throw error })
    await root.close()
  }
  // If the root has failed to open, its `close()` has nothing to wait for, while the sublevel's opening has yet to fail.
  if (db.status === 'opening') await assert.rejects(db.open({ passive: true }))
  const hasFailed = calls >= n
  firstFailure = Infinity
  assert.deepEqual(openFiles(), [])

  await write(['e'])
  if (kind !== 'autopilot') assert.deepEqual(await db.getMany(acknowledged), acknowledged)
  await root.close()
  fs.rmSync(root.location, { recursive: true })
  return hasFailed
}

for (let n = 1; ; n++) {
  if (!digits.includes(n % 10)) continue
  writeSync(1, `${n}\n`)
  if (!await failCall(n)) break
}
