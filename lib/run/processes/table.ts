/** One running process. A zombie is none: in a container, nobody may ever reap it. */
export interface Process {
  readonly pid: number
  readonly parent: number
  /** On macOS, the process group. */
  readonly session: number
  /** Differs from that of an earlier process with the same `pid`. */
  readonly id: string
  /** The arguments, each followed by a space. */
  readonly words: () => string
  /** The environment with which the process has started. Empty for a process of another user. */
  readonly environment: () => string
  readonly isNode: () => boolean
}

export type Lookup = (pid: number) => Process | undefined

/** The machine's processes. */
export interface ProcessTable {
  /** Null if the system does not tell. */
  readonly list: () => Process[] | null
  /** Absent where one process costs as much as the list. */
  readonly lookup?: Lookup
}
