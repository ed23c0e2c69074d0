import tape from 'tape'
import type { Core } from '../../../lib/core/core.ts'
import type { Group } from '../../../lib/core/model/entry.ts'
import type { ScrubHost } from '../../../lib/node/scrub/host.ts'
import type { ScrubJobs } from '../../../lib/node/scrub/jobs.ts'
import { RepairJournal } from '../../../lib/node/scrub/journal.ts'
import { ScrubProgress } from '../../../lib/node/scrub/progress.ts'
import { HISTORY_BYTES_MAX, RangeHistory } from '../../../lib/node/scrub/range-history.ts'
import { overwrittenKey } from '../../../lib/store/scrub-records.ts'
import { encodeOperations } from '../../../lib/wire/operations.ts'
import { openStore } from '../store/store-setup.ts'

const timeout = 30_000

tape('a journal drops its oldest entries beyond its bound, and counts them across restarts', { timeout }, async t => {
  const store = await openStore()
  const host = { store, env: { wall: () => 1000 }, fail: t.error } as unknown as ScrubHost
  const keep = (journal: RepairJournal, ...keys: number[]): Promise<void> =>
    journal.begin(new Uint8Array(0), keys.map(key => [Uint8Array.of(key), new Uint8Array(1000)]))
  const listed = async (): Promise<object> => {
    const keys: unknown[] = []
    for (const entries = new RepairJournal(host).entries(); ;) {
      const { done, value } = await entries.next()
      if (done === true) return { keys, ...value }
      keys.push(value.key[0])
    }
  }
  const first = new RepairJournal(host, 5000)
  await keep(first, 1, 2)
  await keep(first, 3, 4)
  t.same(await listed(), { keys: [1, 2, 3, 4], dropped: 0, unreadable: 0 })

  const second = new RepairJournal(host, 5000)
  await keep(second, 5)
  t.same([await listed(), second.droppedKeys], [{ keys: [3, 4, 5], dropped: 2, unreadable: 0 }, 2])
  await store.batch([{ type: 'put', key: overwrittenKey(2), value: Uint8Array.of(1, 2, 3) }], { sync: false })
  t.same(await listed(), { keys: [5], dropped: 2, unreadable: 1 })
  await keep(second, 6, 7, 8, 9, 10, 11)
  t.same(await listed(), { keys: [6, 7, 8, 9, 10, 11], dropped: 5, unreadable: 0 }, 'the newest step is always kept')
})

tape('the history of a step gives up when it has too many changes, and only those of its range count', { timeout }, async t => {
  const body = encodeOperations([{ type: 'put', key: Uint8Array.of(5), value: new Uint8Array(HISTORY_BYTES_MAX / 64) }])
  const core = {
    applied: 0,
    committed: 0,
    hasCopy: true,
    tail: {
      base: 0,
      visit (after: number, visitor: (group: Group) => boolean) {
        let first = after + 1
        while (visitor({ first, entries: [{ kind: 'write', body }] } as unknown as Group)) first++
      }
    }
  }
  const [touched, other] = [5, 6].map(key =>
    new RangeHistory(core as unknown as Core, [Uint8Array.of(key), Uint8Array.of(key + 1)])) as [RangeHistory, RangeHistory]
  core.committed = 60
  touched.update()
  t.same([touched.isValid, touched.changesUpTo(60).length], [true, 1])
  core.committed = 70
  for (const history of [touched, other]) history.update()
  t.same([touched.isValid, touched.changesUpTo(70).length, other.isValid, other.position], [false, 0, true, 70])
})

tape('a write of the progress waits for room, is repeated after a shortage, and stops the node otherwise', { timeout }, async t => {
  for (const [reason, fullChecks, expected] of [
    ['Too many open files', 0, ['write', 'report', 'write']],
    ['No space left on device', 0, ['write', 'fail']],
    ['Too many open files', 2, ['full', 'full', 'write', 'report', 'write']]
  ] as const) {
    const calls: string[] = []
    const timers: Array<() => void> = []
    const host = {
      env: { now: () => 0, wall: () => 0 },
      settings: { scrubIntervalMs: 1000 },
      core: () => ({ knownView: { level: 4 } }),
      store: { async batch () { if (calls.push('write') === fullChecks + 1) throw new Error(`IO error: 000003.log: ${reason}`) } },
      room: { isFull: async () => calls.length < fullChecks && calls.push('full') > 0 },
      report: () => calls.push('report'),
      fail: () => calls.push('fail')
    }
    const jobs = { signal: new AbortController().signal, timers: { setTimer: (fn: () => void) => timers.push(fn) } }
    new ScrubProgress(host as unknown as ScrubHost, jobs as unknown as ScrubJobs).onDue()
    for (const fire of timers) {
      fire()
      await new Promise(resolve => setImmediate(resolve))
    }
    t.same(calls, expected, reason)
  }
})
