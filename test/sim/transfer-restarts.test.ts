import tape from 'tape'
import type { Logger } from '../../lib/config/options.ts'
import { Lines } from './harness/lines.ts'

// A new node gets 1.5 MB over a line that carries 100 kB a second, while the cluster writes. All times are virtual.

const timeout = 300_000
const MIB = 1024 * 1024
const quiet: Logger = { debug () {}, info () {}, warn () {}, error () {} }

interface Scene {
  readonly lines: Lines
  readonly warnings: string[]
  readonly errors: Error[]
  readonly restarts: () => number
  readonly isReady: () => boolean
  /** Writes until `done()`, for at most `seconds`. Returns whether it is done. */
  readonly write: (bytesPerSecond: number, done: () => boolean, seconds?: number) => Promise<boolean>
}

async function join (role: 'member' | 'observer', logBytesMax: number): Promise<Scene> {
  const lines = new Lines('tcp', { bandwidth: 100, delayMs: 5 })
  const options = { minConsensus: 1, logBytesMax, logger: quiet }
  const a = lines.start('a', ['b'], options)
  lines.start('b', ['a'], options)
  await lines.until(a.replicator.ready())
  for (let i = 0; i < 30; i++) await lines.until(a.db.put(`key ${i}`, 'v'.repeat(50_000)))

  const warnings: string[] = []
  const errors: Error[] = []
  const logger: Logger = { ...quiet, warn (text) { if (text.includes('transfer')) warnings.push(text) } }
  const { replicator } = lines.start('far', ['a', 'b'], { ...role === 'member' ? options : { role }, logger })
  replicator.on('error', error => { errors.push(error) })
  return {
    lines,
    warnings,
    errors,
    restarts: () => replicator.trace().filter(({ event }) => event === 'reset').length - 1,
    isReady: () => replicator.status === 'ready',
    async write (bytesPerSecond, done, seconds = 300) {
      for (let i = 0; i < seconds && !done(); i++) {
        await lines.until(a.db.put('busy', 'v'.repeat(bytesPerSecond)))
        await lines.run(() => false, 1000)
      }
      return done()
    }
  }
}

for (const role of ['member', 'observer'] as const) {
  tape(`${role}: a transfer that outlasts a small log warns from its second restart on`, { timeout }, async t => {
    const { lines, warnings, errors, restarts, isReady, write } = await join(role, MIB / 4)
    t.ok(await write(50_000, () => restarts() === 1))
    t.deepEqual(warnings, [], 'the first restart is no news')
    t.ok(await write(50_000, () => restarts() === 2))
    t.match(warnings.join(), /started again 2 times: this node has fallen behind the log of [ab] /)
    t.notOk(await write(50_000, isReady, 90))
    t.ok(restarts() > 8)
    t.equal(warnings.length, 2, 'it warns at most once a minute')
    t.ok(await write(100, isReady), 'it ends when the writes slow down')
    t.deepEqual(errors, [])
    await lines.close()
  })

  tape(`${role}: with a larger log, the same transfer ends without a warning`, { timeout }, async t => {
    const { lines, warnings, restarts, isReady, write } = await join(role, 4 * MIB)
    t.ok(await write(50_000, isReady))
    t.deepEqual([restarts(), warnings], [0, []])
    await lines.close()
  })
}

tape('if the cluster writes more than the line carries, a larger log only delays the restarts', { timeout }, async t => {
  for (const logBytesMax of [4 * MIB, 256 * MIB]) {
    const { lines, warnings, isReady, write } = await join('member', logBytesMax)
    t.notOk(await write(150_000, isReady, 120))
    t.equal(warnings.length > 0, logBytesMax === 4 * MIB)
    await lines.close()
  }
})
