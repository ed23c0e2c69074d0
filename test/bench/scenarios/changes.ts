import { Cluster } from '../cluster.ts'
import { loadColumns } from '../measure-load.ts'
import type { Row, Scenario } from '../scenario.ts'

const load = { concurrency: 64, valueBytes: 100 }
const consumers = [0, 1, 100, 10_000]

export const changes: Scenario = {
  name: 'changes',
  title: 'Writes beside those who follow them',
  about: 'Three nodes, minConsensus 1, 64 loops on the coordinator. On each node, one consumer follows all changes, or many follow one key each.',
  columns: loadColumns,
  async measure (bench) {
    return await Cluster.use(bench, {}, async (cluster) => {
      bench.note('warming up')
      await cluster.warmUp()
      const { nodes, coordinator } = cluster
      const rows: Row[] = []
      for (const count of consumers) {
        const name = `${count} consumers on each node`
        bench.note(name)
        if (count > 0) await Promise.all(nodes.map((node) => node.call('follow', count)))
        rows.push({ name, values: await cluster.measureLoad([coordinator], load) })
        await Promise.all(nodes.map((node) => node.call('unfollow')))
        await cluster.verify()
      }
      return rows
    })
  }
}
