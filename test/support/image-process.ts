/** A node on a real directory that dies, or finds its disk full, at one step in the transfer of an image. */
import fs from 'node:fs/promises'
import { basename } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { Replicator } from '../../index.ts'
import type { ReplicatorOptions } from '../../index.ts'
import { serve } from '../bench/processes/serve.ts'

export interface Fault {
  /** As `report()` names it. */
  readonly step: string
  readonly kind: 'kill' | 'full'
}

export interface ImageNodeConfig {
  readonly location: string
  readonly options: ReplicatorOptions & { readonly host: string, readonly port: number }
  readonly fault: Fault | null
}

export type ImageNodeMethods = typeof methods

const config = JSON.parse(process.argv[2] as string) as ImageNodeConfig
let { fault } = config
let compacts = false
/** Since `arm()`. */
let seen = { steps: [] as string[], lostLinks: 0, isStruck: false }

/** Each call that concerns an image is a step. The first two of each kind get names of their own. */
async function step (name: string): Promise<void> {
  const count = seen.steps.filter(other => other.startsWith(`${name} #`)).length
  if (count === 2) return
  seen.steps.push(`${name} #${count + 1}`)
  if (fault === null || fault.step !== seen.steps.at(-1)) return
  const { kind } = fault
  fault = null
  seen.isStruck = true
  if (kind === 'kill') process.kill(process.pid, 'SIGKILL')
  throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' })
}

const calls = fs as unknown as Record<string, (...args: unknown[]) => Promise<unknown>>
for (const name of ['mkdir', 'open', 'writeFile', 'link', 'symlink', 'rename', 'rm']) {
  const original = calls[name]!
  calls[name] = async (...args) => {
    const path = args.find(arg => typeof arg === 'string' && arg.includes('quorum-level-images/')) as string | undefined
    if (path === undefined) return await original(...args)
    const label = `${name} ${basename(path).replace(/^[\da-f-]{36}$/, 'directory').replace(/\d+/, 'N')}`
    if (name === 'link' && compacts) {
      compacts = false
      await db.compactRange('', '~')
    }
    // A full disk does not keep anybody from deleting.
    if (name !== 'rm' || fault?.kind !== 'full') await step(label)
    const result = await original(...args).catch((error: NodeJS.ErrnoException) => {
      if (name === 'link' && error.code === 'ENOENT') seen.lostLinks++
      throw error
    })
    if (label === 'rename next-current') await step('switched')
    return result
  }
}

const db = new ClassicLevel<string, string>(config.location)
const replicator = Replicator(db, { ...config.options, logger: { debug () {}, info () {}, warn () {}, error () {} } })

const methods = {
  /** `isCompacting`: a compaction of all tables ends after the MANIFEST was read, before the first link is made. */
  arm (next: Fault | null, isCompacting: boolean): void {
    [fault, compacts] = [next, isCompacting]
    seen = { steps: [], lostLinks: 0, isStruck: false }
  },
  report: () => seen,
  async ready () {
    await replicator.ready()
    return replicator.stats().id
  },
  write: (entries: Array<[string, string]>) => db.batch(entries.map(([key, value]) => ({ type: 'put', key, value }))),
  hasAll: async (keys: string[]) => (await db.hasMany(keys)).every(Boolean),
  logBytes: () => replicator.stats().logBytes,
  digest: () => replicator.digest(),
  close: () => db.close()
}

await replicator.listen({ host: config.options.host, port: config.options.port })
serve({ ...methods })
