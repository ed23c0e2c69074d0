/** Recognises a Level addon, and builds its replacement. An addon or a call that no dialect describes is refused. */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Channel } from './channel.ts'
import type { AddonFunction, Dialect } from './dialects.ts'
import { argumentTypes, dialectsOf, LOCAL } from './dialects.ts'
import { IteratorProxy } from './iterator-proxy.ts'
import { BatchProxy, DatabaseProxy, SnapshotProxy } from './proxies.ts'
import type { RecentReads } from './recent-reads.ts'

type Addon = Record<string, (...args: any[]) => any>
type Callback = (error: Error | null, ...results: unknown[]) => void

const SUPPORTED = 'Supported are classic-level 1 to 3, and leveldown 5 and 6'
const { nextTick } = process

/** Before version 5, the addon of leveldown had a single function. */
export function isLevel (exports: unknown): exports is Addon {
  const { db_open: open, leveldown } = Object(exports) as Partial<Addon>
  return typeof open === 'function' || typeof leveldown === 'function'
}

export function substitute (native: Addon, file: string, channel: Channel, recent: RecentReads): Addon {
  const dialect = recognise(native, file, dialectsOf(channel, recent), channel)
  return Object.fromEntries(Object.entries(dialect.functions).map(([name, replacement]) => {
    const remote = remoteFunction(dialect, replacement, args => callLocal(native, name, args))
    const checks = replacement.signature.map(type => argumentTypes[type] as (value: unknown) => boolean)
    const takesHandle = /^(db|batch|iterator|snapshot)$/.test(replacement.signature[0] ?? '')
    return [name, (...args: unknown[]) => {
      const [first] = args
      if (first instanceof DatabaseProxy && name === 'db_open') first.native = undefined
      if (takesHandle && isLocal(first)) return callLocal(native, name, args)
      // A later version could pass other arguments to a function of the same name.
      if (args.length > checks.length || !checks.every((check, i) => check(args[i]))) {
        channel.refuse(`The program has called ${name}() of ${file} with unknown arguments. ${SUPPORTED}`)
      }
      return remote(args)
    }]
  }))
}

/** Goes by the functions, since a bundler may have renamed the file, and moved it out of its package. */
function recognise (native: Addon, file: string, dialects: Dialect[], channel: Channel): Dialect {
  const namesOf = (functions: object): string => Object.keys(functions).sort().join()
  const dialect = dialects.find(({ functions }) => namesOf(functions) === namesOf(native))
  const { name, version } = packageOf(file)
  const isOtherMajor = name === dialect?.package && dialect?.majors.includes(parseInt(String(version))) !== true
  // The package `rocksdb` has the functions of leveldown.
  const isRocksDb = readFileSync(file).includes('rocksdb')
  if (dialect !== undefined && !isOtherMajor && !isRocksDb) return dialect
  const label = /level|rocks/.test(String(name)) ? `${name} ${version}` : isRocksDb ? 'RocksDB' : 'an unknown Level'
  return channel.refuse(`The program has loaded ${label} (${file}), which cannot be replicated. ${SUPPORTED}`)
}

function packageOf (file: string): { name?: unknown, version?: unknown } {
  for (let folder = dirname(file); folder !== dirname(folder); folder = dirname(folder)) {
    const path = join(folder, 'package.json')
    if (existsSync(path)) return Object(JSON.parse(readFileSync(path, 'utf8').replace(/^\uFEFF/, '')))
  }
  return {}
}

function remoteFunction (
  dialect: Dialect, { signature, call }: AddonFunction, onLocal: (args: unknown[]) => unknown
): (args: unknown[]) => unknown {
  if (signature.at(-1) !== 'callback') {
    if (!signature.includes('text')) return args => call(...args)
    return args => {
      const result = call(...args)
      return typeof result === 'string'
        ? result
        : (result as Promise<unknown>).then(value => value === LOCAL ? onLocal(args) : value)
    }
  }
  return args => {
    const callback = args.at(-1) as Callback
    // The callback gets a tick of its own, so that its exception is not taken for a rejection.
    void (call(...args.slice(0, -1)) as Promise<unknown[] | typeof LOCAL>).then(
      results => { results === LOCAL ? nextTick(onLocal, args) : nextTick(callback, null, ...results) },
      (error: { code?: unknown }) => {
        if (dialect.package === 'leveldown') delete error.code
        nextTick(callback, error)
      }
    )
  }
}

/** Whether this is a database in a local directory, or an object that the real addon has made. */
function isLocal (handle: unknown): boolean {
  if (handle instanceof DatabaseProxy) return handle.native !== undefined
  return typeof handle === 'object' &&
    !(handle instanceof IteratorProxy || handle instanceof BatchProxy || handle instanceof SnapshotProxy)
}

function callLocal (native: Addon, name: string, [first, ...others]: unknown[]): unknown {
  const call = native[name] as Addon[string]
  if (!(first instanceof DatabaseProxy)) return call(first, ...others)
  if (name === 'db_set_shared_buffer') first.sharedKey = others[0] as Buffer
  if (name === 'db_open') {
    first.native = native['db_init']?.()
    if (first.sharedKey !== undefined) native['db_set_shared_buffer']?.(first.native, first.sharedKey)
  }
  return call(first.native, ...others)
}
