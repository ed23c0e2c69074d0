import { join } from 'node:path'
import { Cluster } from '../cluster.ts'
import { untilQuiet } from '../compare/cpu.ts'
import { sum } from '../measure-load.ts'
import type { Scenario } from '../scenario.ts'

const ROUNDS = 3

export const archiveSnapshot: Scenario = {
  name: 'archive-snapshot',
  title: 'The snapshot of an archive',
  about: 'Three idle nodes with entries of 116 bytes. A participant stores the first snapshot of an archive in a directory, file checks and comparison ' +
    'included. In turns, it reads all entries as bytes, with nextv(1000). Processor time is that of all nodes, and means are given.',
  columns: [
    { key: 'seconds', title: 'seconds', digits: 2 },
    { key: 'cpuSeconds', title: 'processor seconds', digits: 2 },
    { key: 'plainReads', title: 'in plain reads', digits: 1, range: true }
  ],
  async measure (bench) {
    return await Cluster.use(bench, {}, async (cluster) => {
      const { coordinator, participant, nodes } = cluster
      const entries = bench.settings.snapshotEntries
      const [read, snapshot] = [{ seconds: 0, cpuSeconds: 0 }, { seconds: 0, cpuSeconds: 0 }]
      const addTo = async (mean: typeof read, work: () => Promise<void>): Promise<void> => {
        await Promise.all(nodes.map((node) => node.call('markLoad')))
        const begun = performance.now()
        await work()
        mean.seconds += (performance.now() - begun) / 1000 / ROUNDS
        const windows = await Promise.all(nodes.map((node) => node.call('takeLoad')))
        mean.cpuSeconds += sum(windows.map(({ cpuMicros }) => cpuMicros)) / 1e6 / ROUNDS
      }
      const readAll = async (): Promise<void> => {
        const count = await participant.call('readAll')
        if (count !== entries) throw new Error(`${count} of ${entries} entries were read`)
      }

      bench.note('filling')
      await cluster.fill(coordinator, { entries, valueBytes: 100, numbered: true })
      await cluster.verify()
      await readAll()
      await untilQuiet(nodes.map(({ child }) => child.pid))
      for (let i = 1; i <= ROUNDS; i++) {
        bench.note(`a plain read and a snapshot, ${i} of ${ROUNDS}`)
        const folder = join(bench.folder, `snapshot-${i}`)
        await addTo(read, readAll)
        await addTo(snapshot, () => participant.call('startArchive', folder))
        await participant.call('stopArchive', folder)
      }
      return [
        { name: 'plain read', values: read },
        { name: 'snapshot', values: { ...snapshot, plainReads: snapshot.cpuSeconds / read.cpuSeconds } }
      ]
    })
  }
}
