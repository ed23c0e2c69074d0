/** Which nodes there are and where: chosen at the first start and kept in `cluster.json`, next to the databases. */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { checkDatabaseDirectory } from '../../lib/tools/command/database-directory.ts'
import { freePorts, holdPort } from './free-ports.ts'
import type { NodeOptions } from './messages.ts'
import { CallError } from './node-process.ts'
import { UsageError, type Options } from './options.ts'

const host = '127.0.0.1'
const nodesDefault = 3
const sitesDefault = 2
const names = 'abcdefghi'

interface PlannedNode {
  name: string
  port: number
  /** It only votes. */
  witness?: boolean
}

export class Plan {
  /** In the order of the file. */
  readonly nodes: readonly NodeOptions[]
  readonly #file: string
  readonly #options: Options

  private constructor (file: string, options: Options, nodes: readonly PlannedNode[]) {
    this.#file = file
    this.#options = options
    const minConsensus = options.sites ? 0 : options.minConsensus ?? survivable(nodes)
    if (minConsensus >= dataNodes(nodes)) {
      throw new UsageError(`--min-consensus ${minConsensus} needs more nodes: there are ${dataNodes(nodes)}`)
    }
    this.nodes = nodes.map((node) => this.#toOptions(node, nodes.filter((peer) => peer !== node).map(({ port }) => port), minConsensus))
  }

  /** The plan of an earlier start, or a new one. */
  static async open (options: Options): Promise<Plan> {
    const file = join(options.data, 'cluster.json')
    const planned = await readPlan(file, options)
    const count = planned?.length ?? options.nodes ?? (options.sites ? sitesDefault : nodesDefault)

    if (options.nodes !== null && options.nodes !== count) {
      throw new UsageError(`${options.data} has ${count} nodes, not ${options.nodes}: choose another folder with --data`)
    }
    // Before cluster.json is written, and before any node starts.
    for (const name of planned?.map(({ name }) => name) ?? names.slice(0, count)) {
      await checkDatabaseDirectory(join(options.data, name))
    }
    if (planned !== null) return new Plan(file, options, await Promise.all(planned.map(replacePort)))

    const nodes = (await freePorts(count)).map((port, index) => ({ name: names.charAt(index), port }))
    const plan = new Plan(file, options, nodes)
    await plan.keep(plan.nodes)
    return plan
  }

  get isSites (): boolean {
    return this.#options.sites
  }

  /** The file with the admin token of all nodes, which is made when it is first needed. */
  async tokenFile (): Promise<string> {
    const file = join(this.#options.data, 'admin-token')
    if (!existsSync(file)) await writeFile(file, `${randomBytes(32).toString('hex')}\n`, { mode: 0o600 })
    return file
  }

  /** One more, which knows nobody but this one. */
  async add (name: string, witness: boolean, known: NodeOptions): Promise<NodeOptions> {
    const [port] = await freePorts(1)
    const node = this.#toOptions({ name, port: port!, witness }, [known.port], known.minConsensus)
    if (existsSync(node.location)) {
      throw new CallError({ message: `${node.location} has the data of a node that has left: take another letter` })
    }
    return node
  }

  /** Remembers that there are these and no others. */
  async keep (nodes: readonly NodeOptions[]): Promise<void> {
    const planned = nodes.map(({ name, port, role }): PlannedNode => role === 'witness' ? { name, port, witness: true } : { name, port })
    await mkdir(join(this.#file, '..'), { recursive: true })
    await writeFile(this.#file, `${JSON.stringify({ nodes: planned, ...this.isSites ? { sites: true } : {} }, null, 2)}\n`)
  }

  #toOptions ({ name, port, witness = false }: PlannedNode, peers: readonly number[], minConsensus: number): NodeOptions {
    const { data, failureTimeoutMs, readTimeoutMs, writeTimeoutMs } = this.#options
    return {
      name,
      host,
      port,
      location: join(data, name),
      peers: peers.map((port) => ({ host, port })),
      isSite: this.isSites,
      role: witness ? 'witness' : 'member',
      minConsensus,
      failureTimeoutMs,
      readTimeoutMs,
      writeTimeoutMs
    }
  }
}

/** Another program may have taken the port since the last start. */
async function replacePort (node: PlannedNode): Promise<PlannedNode> {
  if (await holdPort(node.port)) return node
  const [port] = await freePorts(1)
  return { ...node, port: port! }
}

/** The largest `minConsensus` with which as many nodes may die as a majority can spare. */
function survivable (nodes: readonly PlannedNode[]): number {
  return Math.max(0, dataNodes(nodes) - 1 - Math.floor((nodes.length - 1) / 2))
}

function dataNodes (nodes: readonly PlannedNode[]): number {
  return nodes.filter(({ witness }) => witness !== true).length
}

async function readPlan (file: string, options: Options): Promise<PlannedNode[] | null> {
  let text
  try {
    text = await readFile(file, 'utf8')
  } catch (err) {
    if ((err as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw err
  }

  const { nodes, sites = false } = parsePlan(file, text)
  if (sites === options.sites) return nodes
  throw new UsageError(`${options.data} has ${sites ? 'sites: add' : 'a cluster: leave out'} --sites, or choose another folder with --data`)
}

function parsePlan (file: string, text: string): { nodes: PlannedNode[], sites?: boolean } {
  try {
    const { nodes, sites } = JSON.parse(text) as { nodes: PlannedNode[], sites?: unknown }
    if (nodes.every(({ name, port }) => typeof name === 'string' && Number.isInteger(port) && port > 0 && port < 65_536) && dataNodes(nodes) > 0) return { nodes, sites: sites === true }
  } catch {
    // Said below.
  }
  throw new UsageError(`${file} is damaged: it should list the name and the port of each node`)
}
