import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { Child } from '../child.ts'
import { installPackage, rocksdbPackage } from '../peer-packages.ts'
import type { OverwriterConfig, OverwriterMethods } from '../processes/overwriter.ts'
import type { Row, Scenario } from '../scenario.ts'

export const storeMemory: Scenario = {
  name: 'store-memory',
  title: 'Memory on RocksDB',
  about: 'The resident memory of one process after overwriteMegabytes were written to ten keys, in values of 100 kB, and after as much again. ' +
    'A node should need at most twice the memory of bare RocksDB.',
  columns: [
    { key: 'megabytes', title: 'MB', digits: 0 },
    { key: 'ratio', title: '/ bare', digits: 2, range: true },
    { key: 'laterMegabytes', title: 'MB after twice the writes', digits: 0 }
  ],
  async measure (bench) {
    const rocksdb = installPackage(rocksdbPackage, bench.note)
    const rows: Row[] = []
    let bare: number | undefined
    for (const kind of ['bare', 'node', 'node with location'] as const) {
      bench.note(kind)
      const config: OverwriterConfig = { kind, rocksdb, location: await mkdtemp(join(bench.folder, 'overwritten-')) }
      const child = await Child.start<OverwriterMethods>('overwriter', config)
      try {
        const overwrite = async (): Promise<number> => await child.call('overwrite', 10 * bench.settings.overwriteMegabytes, 100_000) / 1e6
        const megabytes = await overwrite()
        bare ??= megabytes
        rows.push({ name: kind, values: { megabytes, ratio: megabytes / bare, laterMegabytes: await overwrite() } })
      } finally {
        await child.kill()
      }
    }
    return rows
  }
}
