/** Locks and the archive's writer while a cluster of three has two members for a moment. */
import test from 'tape'
import type { Archive } from '../../../../lib/add-ons/archive/index.ts'
import { archive } from '../../../../lib/add-ons/archive/index.ts'
import { runOnOne } from '../../../../lib/add-ons/lock/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../../../lib/tools/sim/index.ts'
import { MemoryFolder } from '../archive/memory-folder.ts'
import { seedsOr } from '../../../support/seeds.ts'

const timeout = 120_000

/** Runs a job and an archive on each machine that it is given. */
class Service {
  readonly rejections: string[] = []
  /** The most nodes that have run the job at once. */
  most = 0
  readonly #folder = new MemoryFolder()
  readonly #running = new Set<string>()
  readonly #backups = new Map<string, Archive>()

  start ({ name, replicator }: SimMachine): void {
    this.#backups.set(name, archive(replicator, this.#folder, { delayMs: 500, onError () {} }))
    runOnOne(replicator, 'job', async signal => {
      this.most = Math.max(this.most, this.#running.add(name).size)
      await new Promise(resolve => { signal.addEventListener('abort', resolve) })
      this.#running.delete(name)
    }).catch(({ message }: Error) => { this.rejections.push(`${name}: ${message}`) })
  }

  kill (machine: SimMachine): void {
    machine.kill()
    this.#running.delete(machine.name)
    this.#backups.delete(machine.name)
  }

  get runners (): string[] { return [...this.#running] }
  get writers (): number { return [...this.#backups.values()].filter(backup => backup.stats().running).length }
}

for (const seed of seedsOr(1, 3)) {
  test(`seed ${seed}: the dead holder is removed, and a new node joins later`, { timeout }, async (t) => {
    const cluster = new SimCluster({ seed, replicator: { minConsensus: 1 } }).start()
    const service = new Service()
    const assertOne = async (when: string): Promise<void> => {
      await cluster.run(() => false, 25_000)
      t.deepEqual([service.runners.length, service.writers], [1, 1], `one job and one writer ${when}`)
    }
    for (const machine of cluster.machines) service.start(machine)
    await cluster.run(() => service.runners.length === 1)

    const holder = cluster.machine(service.runners[0] as string)
    const survivors = cluster.machines.filter(machine => machine !== holder)
    const [first] = survivors as [SimMachine]
    service.kill(holder)
    await cluster.until(first.replicator.removePeer(holder.name))
    await assertOne('with two members')

    const next = cluster.machine(service.runners[0] as string)
    service.kill(next)
    await cluster.run(() => false, 20_000)
    next.start()
    service.start(next)
    await assertOne('after its holder has crashed and come back')

    const joiner = cluster.addMachine('d', [first.name])
    joiner.start()
    service.start(joiner)
    await assertOne('with three again')
    t.deepEqual([service.rejections, service.most], [[], 1], 'nothing has rejected, and the job never ran twice')
  })
}

test('an archive without minConsensus takes its turn again when the cluster has locks', { timeout }, async (t) => {
  const replicators = { a: { minConsensus: undefined }, b: { minConsensus: 1 }, c: { minConsensus: 1 } }
  const cluster = new SimCluster({ seed: 1, replicators }).start()
  await cluster.run(() => cluster.ready)
  await cluster.until(cluster.machine('c').replicator.leave())
  cluster.machine('c').kill()
  await cluster.run(() => false, 2000)
  const folder = new MemoryFolder()
  const backups = [...'ba'].map(name => archive(cluster.machine(name).replicator, folder, { delayMs: 500 }))
  const writers = async (): Promise<number> => {
    await cluster.run(() => false, 10_000)
    return backups.filter(backup => backup.stats().running).length
  }
  t.equal(await writers(), 2, 'a cannot take the lock')
  cluster.addMachine('d', ['a'], { minConsensus: 1 }).start()
  t.equal(await writers(), 1)
})
