/** abstract-level's suite on the database of `term.open()`. Each database has a node and a term of its own. */
import { once } from 'node:events'
import test from 'tape'
import { Replicator } from '../../index.ts'
import type { Term } from '../../lib/add-ons/lock/index.ts'
import { runActive } from '../../lib/add-ons/lock/index.ts'
import { sampler } from '../support/tier.ts'
import type { Level } from './suite.ts'
import { makeClassicLevel, runningTest, runSuite } from './suite.ts'

/** The suite's factory cannot wait for a term, so this many are ready before each test. */
const SPARE = 12
/** A test may end before its calls do. */
const TESTS_BETWEEN = 25

interface ActiveNode { root: Level, term: Term }

const spare: ActiveNode[] = []
const used = new Map<ActiveNode, { db: Level, number: number }>()
const roots: Level[] = []
const emitters: Level[] = []
let terms = 0

function startNode (): Promise<ActiveNode> {
  const root = makeClassicLevel()
  roots.push(root)
  return new Promise((resolve, reject) => {
    runActive(Replicator(root, { failureTimeoutMs: 30_000 }), 'suite', async (signal, term) => {
      terms++
      resolve({ root, term })
      await once(signal, 'abort')
    }, { onClose: 'resolve' }).catch(reject)
  })
}

/** Reuses the nodes whose database the suite has closed. */
async function refill (): Promise<void> {
  for (const [node, { db, number }] of used) {
    if (db.status !== 'closed' || number + TESTS_BETWEEN > runningTest().number) continue
    used.delete(node)
    await node.root.clear()
    spare.push(node)
  }
  while (spare.length < SPARE) spare.push(await startNode())
}

function open (options?: object): Level {
  const node = spare.pop()!
  const db: any = node.term.open(options)
  const sublevel = db.sublevel.bind(db)
  db.sublevel = (...args: unknown[]) => emitters[emitters.push(sublevel(...args)) - 1]
  emitters.push(db)
  used.set(node, { db, number: runningTest().number })
  return db
}

await refill()
runSuite(open, db => db, 1470, sampler(6), refill)

test('no call of the suite has ended a term', { timeout: 60_000 }, async (t) => {
  t.equal(terms, roots.length)
  // The suite leaves databases and sublevels open whose listeners would call back into its tests.
  for (const db of emitters) db.removeAllListeners()
  await Promise.all(roots.map(root => root.close()))
})
