/** What a part of the check consists of. Its functions run in the processes that have the small heap. */
import type { ClientOrReplicator } from 'quorum-level/client'
import type { AnyLevel } from '../../lib/base/any-level.ts'
import type { Shape } from './model.ts'

export const HEAP_MB = 256
export const SECRET = 'the-members-secret-of-the-heap-check'
export const CLIENT_SECRET = 'the-clients-secret-of-the-heap-check'
export const TOKEN = 'the-admin-token-of-the-heap-check'
/** No call may fail because the machine is slow. A step that hangs is ended by the runner. */
export const PATIENCE_MS = 900_000
export const NODES = 3
export const NODE_INDEXES: readonly number[] = [...Array(NODES).keys()]

/** What the runner tells each process. */
export interface Setup {
  readonly feature: string
  readonly shape: Shape
  /** Holds the nodes' directories, and whatever the steps write. */
  readonly folder: string
  readonly ports: readonly number[]
  readonly monitorPorts: readonly number[]
  /** For an exchange's streams, or a live copy's. */
  readonly sparePort: number
}

export interface Scene extends Setup {
  /** In a step, a client of one node. In a comparison, a node itself. */
  readonly owner: ClientOrReplicator
  readonly db: AnyLevel<string, string>
  /** The address of that node's monitor. */
  readonly monitor: string
}

export interface Step {
  readonly name: string
  /** What is done to the last node: it is down during the step, or it begins the step with an empty directory. */
  readonly lastNode?: 'away' | 'emptied'
  run (scene: Scene): Promise<unknown>
  /** Compares the data with the model, once all nodes have been killed and are ready again. It runs in a node. */
  compare (scene: Scene): Promise<void>
}

export interface Feature {
  /** What the first node runs beside clients and the monitor. */
  readonly addOn?: 'archive' | 'exchange'
  readonly logBytesMax?: number
  /** The entry with this number that the nodes have before their first start, which is far cheaper than writing it. */
  readonly seed?: (shape: Shape, i: number) => { key: string, value: string }
  /** In place of `seed`: all entries that the nodes have before their first start. */
  readonly entries?: (shape: Shape) => AsyncIterable<{ key: string, value: string }>
  /** The only shape for which the feature has a part. */
  readonly shape?: Shape['name']
  /** A step fails if a node has more resident memory. This catches values that are loaded outside the heap. */
  readonly residentMbMax?: number
  steps (shape: Shape): Step[]
}
