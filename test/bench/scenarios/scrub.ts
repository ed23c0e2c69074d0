import { setTimeout as delay } from 'node:timers/promises'
import { Cluster } from '../cluster.ts'
import { loadColumns, loadFigures, sum } from '../measure-load.ts'
import type { LoadWindow } from '../processes/load.ts'
import type { Scenario } from '../scenario.ts'

const KEYS = 60_000
const ROUNDS = 3
/** Longer than a scrub keeps to its budget after the last write. */
const QUIET_MS = 1000
const load = { concurrency: 64, valueBytes: 100, mix: { keys: KEYS, readShare: 0 } }

type Figures = Record<string, number>

export const scrub: Scenario = {
  name: 'scrub',
  title: 'Writes during a scrub, and its speed',
  about: `Three nodes, minConsensus 1, ${KEYS} keys that 64 loops on the coordinator overwrite. A participant leads ` +
    'whole scrubs, file checks included, at the default budget. Each is measured between two periods without one, ' +
    'and means are given. Then it leads one at full speed while nothing is written. Stall: the longest that its ' +
    'event loop was late.',
  columns: [
    ...loadColumns,
    { key: 'share', title: '% of the writes without', digits: 0 },
    { key: 'cpuSumMicros', title: 'processor µs per write', digits: 1 },
    { key: 'megabytesPerSecond', title: 'MB/s compared', digits: 1 },
    { key: 'cpuMsPerMegabyte', title: 'processor ms per MB and node', digits: 0 },
    { key: 'stallMs', title: 'stall ms', digits: 1 }
  ],
  async measure (bench) {
    return await Cluster.use(bench, {}, async cluster => {
      const { coordinator, participant, nodes } = cluster
      const during = async <Result>(work: () => Promise<Result>): Promise<[LoadWindow[], Result]> => {
        await Promise.all(nodes.map(node => node.call('markLoad')))
        const result = await work()
        return [await Promise.all(nodes.map(node => node.call('takeLoad'))), result]
      }
      const withoutScrub = async (): Promise<Figures> =>
        loadFigures((await during(() => delay(bench.settings.windowMs)))[0])

      bench.note('filling and warming up')
      await cluster.fill(coordinator, { entries: KEYS, valueBytes: load.valueBytes, numbered: true })
      await delay(QUIET_MS)
      await participant.call('scrub')
      await cluster.startLoad([coordinator], load)
      await coordinator.call('awaitWrites', bench.settings.warmUpWrites)
      const without = [await withoutScrub()]
      const beside: Figures[] = []
      for (let i = 1; i <= ROUNDS; i++) {
        bench.note(`with and without a scrub, ${i} of ${ROUNDS}`)
        const [windows, { bytes, seconds }] = await during(() => participant.call('scrub'))
        beside.push({ ...loadFigures(windows), megabytesPerSecond: bytes / 1e6 / seconds })
        without.push(await withoutScrub())
      }
      await cluster.stopLoad([coordinator])
      await cluster.verify()

      await delay(QUIET_MS)
      const [windows, { bytes, seconds, stallMs }] = await during(() => participant.call('scrub'))
      const cpuMsPerMegabyte = sum(windows.map(({ cpuMicros }) => cpuMicros)) / nodes.length / (bytes / 1000)
      const [base, scrubbing] = [meanOf(without), meanOf(beside)]
      const share = 100 * (scrubbing['perSecond'] as number) / (base['perSecond'] as number)
      return [
        { name: 'without', values: base },
        { name: 'during a scrub', values: { ...scrubbing, share } },
        { name: 'idle, at full speed', values: { megabytesPerSecond: bytes / 1e6 / seconds, cpuMsPerMegabyte, stallMs } }
      ]
    })
  }
}

function meanOf (all: readonly Figures[]): Figures {
  const meanAt = (key: string): number => sum(all.map(figures => figures[key] as number)) / all.length
  return Object.fromEntries(Object.keys(all[0] as Figures).map(key => [key, meanAt(key)]))
}
