/** `grow.js SCENARIO STEP…` follows docs/locks.md on existing data. All writes go through runActive(). */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import type { Term } from 'quorum-level/lock'
import { runActive } from 'quorum-level/lock'
import { batchOf, WRITERS } from '../model.ts'
import type { Node } from '../nodes.ts'
import { FIRST_PORT, indexesOf, openNode } from '../nodes.ts'
import type { GrowStep } from '../scenarios.ts'
import { scenarioNamed } from '../scenarios.ts'

const FEW_BATCHES = 6
/** The old program's last batches of each writer, which it does not sync. */
const UNSYNCED_BATCHES = 3

const [name = '', ...plan] = process.argv.slice(2)
const scenario = scenarioNamed(name)
const nodes: Node[] = []
let active: ReturnType<Term['open']> | null = null

function say (line: string): void {
  writeSync(1, `${line}\n`)
}

async function start (index: number, isAlone = false): Promise<void> {
  const logger = { debug () {}, info: say, warn: say, error: say }
  const node = nodes[index] = openNode(scenario, '/mnt', index, { failureTimeoutMs: 15_000, logger }, isAlone)
  await node.listen(FIRST_PORT + index, '127.0.0.1')
  void runActive(node, 'program', async (signal, term) => {
    const db = active = term.open()
    say(`term ${term.token} on ${index}`)
    if (!signal.aborted) await once(signal, 'abort')
    if (active === db) active = null
  }, { onClose: 'resolve' })
  await node.ready()
}

async function activeDatabase (): Promise<NonNullable<typeof active>> {
  for (;; await sleep(20)) if (active !== null) return active
}

/** The writers make `count` batches, and go on slowly until `during` resolves. A takeover may refuse some. */
async function write (count: number, during: Promise<unknown> = Promise.resolve()): Promise<void> {
  const isDone = during.then(() => true)
  await Promise.all([isDone, ...WRITERS.map(async writer => {
    while (count-- > 0 || !await Promise.race([isDone, sleep(700, false)])) {
      const db = await activeDatabase()
      try {
        const head = Number(await db.get(`head/${writer}`)) + 1
        await db.batch(batchOf(writer, head, scenario.valueBytesMax))
        say(`@ack ${writer} ${head}`)
      } catch (error) {
        say(`refused: ${(error as Error).message}`)
      }
    }
  })])
}

const steps: Record<GrowStep, () => Promise<void>> = {
  async adopt () {
    say('@step none')
    execFileSync('cp', ['-r', `/payload/existing-${name}`, '/mnt/0/db'])
    const old = new ClassicLevel('/mnt/0/db')
    await old.open()
    execFileSync('sync', ['--file-system', '/mnt/0'])
    const synced = Number(await old.get('head/0'))
    for (let n = 1; n <= UNSYNCED_BATCHES; n++) {
      for (const writer of WRITERS) await old.batch(batchOf(writer, synced + n, scenario.valueBytesMax))
    }
    await old.close()
    say('@step adopt')
    await start(0, true)
    // A ready node serves those batches, so they have to be durable by now.
    for (const writer of WRITERS) say(`@ack ${writer} ${synced + UNSYNCED_BATCHES}`)
    say('@cut')
    await write(FEW_BATCHES)
  },
  alone: () => write(scenario.batches),
  grow: () => write(FEW_BATCHES, Promise.all([start(1), start(2)])).then(() => write(FEW_BATCHES)),
  switch: () => write(FEW_BATCHES, nodes[0]!.db.close().then(() => start(0))).then(() => write(FEW_BATCHES)),
  load: () => write(scenario.batches)
}

for (const step of plan as GrowStep[]) {
  say(`@step ${step}`)
  await steps[step]()
}
say('@step none')
await Promise.all(indexesOf(scenario).map(index => nodes[index]?.db.close()))
