import type { MachineOptions, SimMachine } from '../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { seededStore } from './seeded-store.ts'

/** A ready cluster with the keys k000, k001 …, and the codes of the errors that each machine has emitted. */
export async function scene (
  options: MachineOptions,
  { names = 'abc', keys = 20, valueBytes = 10, own = {} as Record<string, MachineOptions>, seed = 1 } = {}
) {
  const replicator = { consistency: 'strong', minConsensus: Math.floor((names.length - 1) / 2), ...options } as const
  const cluster = new SimCluster({ seed, disk: seededStore(seed), names: [...names], replicator, replicators: own })
  const errors: string[] = []
  const watch = (machine: SimMachine): void => {
    machine.onError = ({ code }: Error & { code?: string }) => {
      if (/DAMAGED|MAJORITY|DIVERGED|INTERNAL|STORE/.test(String(code))) errors.push(`${machine.name} ${code}`)
    }
  }
  cluster.machines.forEach(watch)
  if (!await cluster.start().run(() => cluster.ready)) throw new Error('The cluster has not formed')
  const [a, b, c] = cluster.machines as [SimMachine, SimMachine, SimMachine]
  const until = <T>(promise: Promise<T>): Promise<T> => cluster.until(promise)
  const pass = (ms: number): Promise<boolean> => cluster.run(() => false, ms)
  const value = 'v'.repeat(valueBytes)
  await until(a.db.batch(Array.from({ length: keys }, (_, i) => ({ type: 'put', key: keyAt(i), value }))))
  await pass(400)
  return { cluster, a, b, c, errors, watch, until, pass, value }
}

export function keyAt (i: number): string { return `k${String(i).padStart(3, '0')}` }
