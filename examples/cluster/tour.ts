/** A short demonstration that checks itself. Its steps are commands of the prompt, so the output shows what to type. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster } from './cluster.ts'
import { CallError, type NodeProcess } from './node-process.ts'
import { describeCommand, runCommand, type ClusterCommand, type Outcome } from './run-command.ts'

const electionAttempts = 100
const pauseMs = 100

/** Plays the tour that fits the cluster, and stops at the first step that fails. */
export async function tour (cluster: Cluster, print: (line: string) => void): Promise<Outcome> {
  if (cluster.hint !== '') return { ok: false, text: `tour: it needs every node, and ${cluster.hint}` }

  const steps = new Steps(cluster, print)
  try {
    await (cluster.isSites && cluster.nodes.length > 1 ? showConflict : showFailover)(cluster, steps)
    return { ok: true, text: 'tour: every step passed' }
  } catch (err) {
    if (!(err instanceof CallError)) throw err
    return { ok: false, text: `tour: failed: ${err.message}` }
  }
}

async function showFailover (cluster: Cluster, steps: Steps): Promise<void> {
  const replicas = cluster.nodes.filter((node) => !node.isWitness)
  const key = await unusedKey(cluster, 'greeting')

  steps.heading(replicas.length > 1 ? 'Write on one node, and read on another' : 'Write, and read')
  await steps.run({ type: 'put', node: replicas[0]!.name, key, value: 'hello' })
  await steps.read(replicas.at(-1)!.name, key, 'hello')

  const coordinator = await findCoordinator(cluster)
  const survivors = replicas.filter((node) => node !== coordinator)
  const readsAgain = coordinator.isWitness ? survivors[0]! : coordinator

  if (cluster.canWriteWithout(coordinator)) {
    steps.heading('Kill the coordinator, and write without it')
    await steps.run({ type: 'kill', node: coordinator.name })
    await steps.run({ type: 'put', node: survivors[0]!.name, key, value: 'goodbye' })
    await steps.read(survivors.at(-1)!.name, key, 'goodbye')

    steps.heading('Bring it back, and read the write that it missed')
    await steps.run({ type: 'start', node: coordinator.name })
    await steps.read(readsAgain.name, key, 'goodbye')
  } else {
    steps.heading('Kill the coordinator, and bring it back: this cluster cannot write without it')
    await steps.run({ type: 'kill', node: coordinator.name })
    await steps.run({ type: 'start', node: coordinator.name })
    await steps.read(readsAgain.name, key, 'hello')

    steps.heading('Write again')
    await steps.run({ type: 'put', node: replicas.at(-1)!.name, key, value: 'goodbye' })
    await steps.read(replicas[0]!.name, key, 'goodbye')
  }

  steps.heading('Compare the replicas, and clean up')
  await steps.run({ type: 'check' })
  await steps.run({ type: 'del', node: replicas[0]!.name, key })
}

async function showConflict (cluster: Cluster, steps: Steps): Promise<void> {
  const [first, second] = cluster.names as [string, string]
  const key = await unusedKey(cluster, 'monday')

  steps.heading('Cut a site off, and write the same key on both sides')
  await steps.run({ type: 'cut', node: second })
  await steps.run({ type: 'put', node: first, key, value: 'dentist' })
  await steps.run({ type: 'put', node: second, key, value: 'skiing' })

  steps.heading('Reconnect it: the last write wins, and the other is kept as a conflict')
  await steps.run({ type: 'mend', node: second })
  await steps.run({ type: 'sync' })
  await steps.read(first, key, 'skiing')
  await steps.run({ type: 'conflicts', node: first })
  const conflict = (await cluster.node(first).call('conflicts', [])).find((conflict) => conflict.key === key)
  if (conflict?.versions.some(({ value }) => value === 'dentist') !== true) {
    throw new CallError({ message: `${first} has not kept its own write of ${key} as a conflict` })
  }

  steps.heading('Compare the sites, and clean up')
  await steps.run({ type: 'check' })
  await steps.run({ type: 'del', node: first, key })
  await steps.run({ type: 'sync' })
}

/** Runs commands and prints their results. A step that fails throws a `CallError`. */
class Steps {
  readonly #cluster: Cluster
  readonly #print: (line: string) => void

  constructor (cluster: Cluster, print: (line: string) => void) {
    this.#cluster = cluster
    this.#print = print
  }

  heading (text: string): void {
    this.#print(text)
  }

  /** Resolves with the line that was printed for the command. */
  async run (command: ClusterCommand): Promise<string> {
    const { ok, detail = '', text } = await runCommand(command, this.#cluster, () => {})
    // Equal digests add nothing to the verdict.
    const shown = detail === '' || (ok && command.type === 'check') ? text : `${detail}\n${text}`
    this.#print(shown.replace(/^/gm, '  '))
    if (!ok) throw new CallError({ message: `"${describeCommand(command)}" did not succeed` })
    return text
  }

  async read (node: string, key: string, expected: string): Promise<void> {
    const command = { type: 'get', node, key } as const
    if (await this.run(command) !== `${describeCommand(command)}: ${expected}`) {
      throw new CallError({ message: `"${describeCommand(command)}" should give ${expected}` })
    }
  }
}

/** The tour runs on the user's data, so it must neither overwrite nor delete a key of theirs. */
async function unusedKey (cluster: Cluster, name: string): Promise<string> {
  const replicas = cluster.nodes.filter((node) => !node.isWitness)
  // A key whose deletion won a conflict has no value, but still holds the write that lost.
  const conflicts = cluster.isSites ? await Promise.all(replicas.map(async (node) => await node.call('conflicts', []))) : []
  const contested = new Set(conflicts.flat().map(({ key }) => key))

  for (let number = 1; ; number++) {
    const key = number === 1 ? name : `${name}-${number}`
    const values = await Promise.all(replicas.map(async (node) => await node.call('get', [key])))
    if (!contested.has(key) && values.every((value) => value === undefined)) return key
  }
}

/** The node that all name as their coordinator. An election may be under way, so it asks more than once. */
async function findCoordinator (cluster: Cluster): Promise<NodeProcess> {
  for (let attempt = 0; attempt < electionAttempts; attempt++) {
    const stats = await Promise.all(cluster.nodes.map(async (node) => await node.call('stats', [])))
    const coordinator = cluster.nodes.find(({ name }) => stats.every((seen) => seen.coordinator === name))
    if (coordinator !== undefined) return coordinator
    await delay(pauseMs)
  }
  throw new CallError({ message: 'the nodes do not agree on a coordinator; see "status"' })
}
