/** Transfers of images under writes and compactions, with a kill or a full disk at each step of either side. */
import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import type { Reply } from '../bench/processes/serve.ts'
import { bundle } from '../support/cluster/compile.ts'
import type { Fault, ImageNodeConfig, ImageNodeMethods } from '../support/image-process.ts'
import { oneSeed } from '../support/seeds.ts'
import { sampler } from '../support/tier.ts'
import { defer, eventually, tempDirectory } from '../support/toolkit.ts'

const SEED = oneSeed(1)
const KEYS = 7000
const host = '127.0.0.1'

/**
 * At the first rate, the logs hold one second of writes. A transfer in chunks restarts whenever its receiver falls
 * further behind, and on a busy machine one chunk takes longer than that. So the writes slow down after ten seconds.
 */
const writeIntervalMs = (elapsedMs: number): number => 20 + Math.max(0, elapsedMs - 10_000) / 20

class Process {
  deaths = 0
  readonly config: Omit<ImageNodeConfig, 'fault'>
  readonly #script: string
  #child: ChildProcess | null = null
  #up: Promise<unknown> = Promise.resolve()
  #calls = 0

  constructor (script: string, config: Omit<ImageNodeConfig, 'fault'>) {
    this.#script = script
    this.config = config
  }

  /** Like a supervisor, starts it again when it dies. */
  start (fault: Fault | null = null): void {
    const child = this.#child = fork(this.#script, [JSON.stringify({ ...this.config, fault })], { execArgv: [] })
    child.setMaxListeners(100).on('error', () => {})
    this.#up = Promise.race([once(child, 'message'), once(child, 'exit')])
    child.on('exit', () => {
      if (this.#child !== child) return
      this.deaths++
      this.start()
    })
  }

  async kill (): Promise<void> {
    const child = this.#child
    this.#child = null
    if (child?.kill('SIGKILL') === true) await once(child, 'exit')
  }

  /** Rejects if the process dies first. */
  async call<Name extends keyof ImageNodeMethods> (
    method: Name, ...args: Parameters<ImageNodeMethods[Name]>
  ): Promise<Awaited<ReturnType<ImageNodeMethods[Name]>>> {
    const [child, id] = [this.#child!, ++this.#calls]
    await this.#up
    return await new Promise<never>((resolve, reject) => {
      const onExit = (): void => { reject(new Error('the process has died')) }
      if (child !== this.#child) return onExit()
      child.once('exit', onExit).on('message', function onReply (reply: Reply) {
        if (reply.type === 'up' || reply.id !== id) return
        child.off('exit', onExit).off('message', onReply)
        if (reply.type === 'result') resolve(reply.value as never)
        else reject(new Error(reply.message))
      })
      child.send({ id, method, args })
    })
  }

  /** Resolves with its id. A node that has failed for its full disk is started again. */
  async ready (): Promise<string> {
    return await eventually(async () => await this.call('ready').catch((error: Error) => {
      if (error.message.includes('An image could not be installed')) this.#child?.kill('SIGKILL')
      else if (error.message !== 'the process has died') throw error
      return null
    }))
  }

  get leftovers (): string[] {
    const names = readdirSync(this.config.location)
    return [...names.filter(name => name.includes('images')), ...names.filter(name => name.startsWith('MANIFEST')).slice(1)]
  }
}

test(`images, seed ${SEED}: a fault at any step loses nothing, and leaves nothing behind`, { timeout: 1_800_000 }, async t => {
  const random = new Random(SEED)
  const [root, ports] = [await tempDirectory(t), await freePorts(4)]
  const script = join(bundle({ node: 'test/support/image-process.ts' }), 'node.js')
  const [a, b, member, observer] = ports.map((port, i) => new Process(script, {
    location: join(root, String(i)),
    options: {
      host,
      port,
      peers: ports.slice(0, 2).filter(other => other !== port).map(port => ({ host, port })),
      logBytesMax: 256 * 1024,
      ...i === 3 ? { role: 'observer' } : { minConsensus: 1 }
    }
  })) as [Process, Process, Process, Process]
  defer(t, () => Promise.all([a, b, member, observer].map(node => node.kill())))
  const sources = [a, b]
  for (const node of sources) node.start()
  const ids = new Map(await Promise.all(sources.map(async node => [node, await node.ready()] as const)))

  const acknowledged: string[] = []
  let writes = 0
  const value = (): string => randomBytes(750).toString('base64')
  /** Overwrites keys all over the tables, and adds one that shows later whether the write was lost. */
  async function write (count: number): Promise<void> {
    const mark = `mark ${writes++}`
    const entries = Array.from({ length: count }, (): [string, string] => [`key ${random.below(KEYS)}`, value()])
    await random.pick(sources).call('write', [...entries, [mark, '']])
    acknowledged.push(mark)
  }
  for (let first = 0; first < KEYS; first += 500) {
    await a.call('write', Array.from({ length: 500 }, (_, i) => [`key ${first + i}`, value()]))
  }

  /** Resolves with the steps that each side has taken. */
  async function transfer (receiver: Process, side: 'source' | 'receiver', fault: Fault | null): Promise<Record<typeof side, string[]>> {
    const isCompacting = fault === null || random.chance(0.3)
    const name = `${receiver === member ? 'member' : 'observer'}, ${side}: ${fault?.kind ?? 'no fault'} at ${fault?.step ?? 'all'}`
    // Until the logs have lost what the receiver lacks.
    for (let i = 0; i < 8; i++) await write(100)
    await eventually(async () => {
      await write(5)
      return Math.max(...await Promise.all(sources.map(node => node.call('logBytes')))) < 600_000
    }, 90_000)
    for (const node of sources) await node.call('arm', side === 'source' ? fault : null, isCompacting)
    const all = [...sources, receiver]
    for (const node of all) node.deaths = 0

    const load = new AbortController()
    const started = performance.now()
    const writing = (async () => {
      // A write may fail while a source is dead, and is not acknowledged then.
      while (!load.signal.aborted) await Promise.allSettled([write(5), delay(writeIntervalMs(performance.now() - started))])
    })()
    receiver.start(side === 'receiver' ? fault : null)
    const id = await receiver.ready().finally(() => { load.abort() })
    await writing
    await eventually(() => all.every(node => node.leftovers.length === 0), 90_000)
    for (const node of all) await node.ready()

    const reports = await Promise.all(all.map(node => node.call('report')))
    const deaths = all.reduce((sum, node) => sum + node.deaths, 0)
    const isStruck = deaths > 0 || reports.some(({ isStruck }) => isStruck)
    const digests = await eventually(async () => {
      const digests = await Promise.all(all.map(node => node.call('digest')))
      return new Set(digests.map(({ position }) => position)).size === 1 && digests
    })
    if (receiver === member && !ids.has(member)) ids.set(member, id)
    t.deepEqual({
      isStruck,
      digests: new Set(digests.map(digest => JSON.stringify(digest))).size,
      hasAll: await receiver.call('hasAll', acknowledged),
      isOwnIdentity: ![ids.get(a), ids.get(b)].includes(id) && id === (ids.get(receiver) ?? id)
    }, { isStruck: fault !== null, digests: 1, hasAll: true, isOwnIdentity: true }, name)
    if (fault === null) t.ok(reports.some(({ lostLinks }) => lostLinks > 0), 'a compaction has deleted tables before they were linked')

    await receiver.call('close')
    await receiver.kill()
    if (receiver === observer && existsSync(observer.config.location)) rmSync(observer.config.location, { recursive: true })
    return { source: reports.slice(0, 2).flatMap(({ steps }) => steps), receiver: reports[2]!.steps }
  }

  await transfer(observer, 'receiver', null)
  const steps = await transfer(member, 'receiver', null)
  t.ok(steps.receiver.includes('switched #1') && steps.source.includes('link N.link #2'), 'an image was installed')
  const isSampled = sampler(5)
  for (const side of ['source', 'receiver'] as const) {
    for (const step of steps[side]) {
      for (const kind of step.startsWith('rm ') ? ['kill'] as const : ['kill', 'full'] as const) {
        if (isSampled()) await transfer(random.chance(0.7) ? member : observer, side, { step, kind })
      }
    }
  }
})
