/** A closed iterator or snapshot must not keep its native handle, whose finalizer would lengthen a major collection. */
import { createRequire } from 'node:module'
import { setImmediate as nextTurn } from 'node:timers/promises'
import v8 from 'node:v8'
import vm from 'node:vm'
import test from 'tape'
import type { Test } from 'tape'
import { defer, eventually } from '../../support/toolkit.ts'
import { itemsOf, listNode } from './read-cache/lists.ts'

const binding = createRequire(import.meta.url)('classic-level/binding')

v8.setFlagsFromString('--expose-gc')
const collect = vm.runInNewContext('gc') as () => void

/** Refers weakly to each handle and shared buffer from now on, and knows which handles are open. */
function watchHandles (t: Test) {
  const handles: Array<WeakRef<object>> = []
  const openOnes = new Set<object>()
  for (const kind of ['iterator', 'snapshot']) {
    const { [`${kind}_init`]: init, [`${kind}_close`]: close } = binding
    defer(t, () => { Object.assign(binding, { [`${kind}_init`]: init, [`${kind}_close`]: close }) })
    binding[`${kind}_init`] = (...args: unknown[]) => {
      const handle = init(...args)
      openOnes.add(handle)
      for (const held of [handle, ...args.filter(arg => arg instanceof Uint8Array)]) handles.push(new WeakRef(held))
      return handle
    }
    binding[`${kind}_close`] = (handle: object) => {
      openOnes.delete(handle)
      close(handle)
    }
  }
  return { handles, openOnes }
}

const reads: Record<string, (node: Awaited<ReturnType<typeof listNode>>) => Promise<unknown>> = {
  'an iterator': ({ db }) => db.iterator().all(),
  'an iterator that is closed unread': ({ db }) => db.iterator().close(),
  'the keys of a sublevel': ({ db }) => db.sublevel('lists').keys({ limit: 3 }).all(),
  'a snapshot': async ({ db }) => {
    await using snapshot = db.snapshot()
    await db.values({ snapshot }).all()
  },
  'a page that misses the cache': ({ lists }) => lists.find('byList', { eq: [1], limit: 5 }),
  'a count that misses the cache': ({ lists }) => lists.count('byList', { eq: [2] }),
  'a scan of the node itself': ({ replicator }) => replicator.digest()
}

for (const [name, read] of Object.entries(reads)) {
  test(`native handles: ${name} leaves none, although something still holds the closed resource`, { timeout: 60_000 }, async t => {
    const node = await listNode(t, itemsOf(50, 5))
    const held: object[] = []
    const { attachResource } = node.db
    node.db.attachResource = resource => {
      held.push(resource)
      attachResource.call(node.db, resource)
    }
    const { handles, openOnes } = watchHandles(t)
    await read(node)
    // The node begins scans of its own at any time, so only the handles from a moment without an open one count.
    const closed = await eventually(() => openOnes.size === 0 && [...handles])
    await nextTurn()
    collect()
    t.equal(closed.filter(handle => handle.deref() !== undefined).length, 0, 'no handle is left')
    t.ok(held.length > 0 && closed.length > 0, 'the read has used the store')
  })
}
