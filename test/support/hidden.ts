import { kernelParts } from '../../lib/replicator/kernel/kernel-parts.ts'
import { requireKernel } from '../../lib/replicator/kernel/kernel.ts'
import type { Owner } from '../../lib/replicator/kernel/hidden.ts'
import { hiddenRange } from '../../lib/replicator/kernel/hidden.ts'
import type { Node } from '../../lib/node/node.ts'

export function nodeOf (replicator: object): Node {
  return kernelParts.get(replicator)!.runner.node
}

/** Changes a value in the store of one node, past its replicator, as a bad disk would. */
export async function plant (replicator: object, key: string, value: string): Promise<void> {
  const { node, interception } = kernelParts.get(replicator)!.runner
  await node.requests.sync()
  await interception.store.batch([{ type: 'put', key: Buffer.from(key), value: Buffer.from(value) }], { sync: true })
}

/** The hidden keys of an owner that are applied on this node, as text and without their prefix. */
export async function hiddenKeys (replicator: object, owner: Owner): Promise<string[]> {
  const [gte, lt] = hiddenRange(owner)
  const found: string[] = []
  for await (const keys of requireKernel(replicator).hidden.keys([gte, lt])) {
    for (const key of keys) found.push(Buffer.from(key.subarray(gte.length)).toString())
  }
  return found
}

/** The places in the lines of all locks, at any level. */
export async function placesOf (replicator: { readonly db: any }): Promise<string[]> {
  return [...await replicator.db.sublevel('locks').keys().all(), ...await hiddenKeys(replicator, 'locks')]
}
