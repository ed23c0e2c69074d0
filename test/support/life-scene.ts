/** A replicator whose storage, timers, port and directory are watched, and whose opening and closing can go wrong. */
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import { Replicator } from '../../index.ts'
import type { Environment } from '../../lib/base/env.ts'
import { realEnvironment } from '../../lib/base/env.ts'
import { realInternals } from '../../lib/replicator/internals.ts'
import { DatabaseReplicator } from '../../lib/replicator/replicator.ts'
import { addressOf, Switchboard } from '../unit/replicator/trio.ts'

export interface Setting {
  store: 'memory' | 'classic'
  wraps: 'root' | 'sublevel'
  /** The status of the database when it is wrapped; 'new': in the turn in which it was made. */
  when: 'new' | 'opening' | 'open' | 'closed'
  peers: 'none' | 'up' | 'down'
}

export const injected = Object.assign(new Error('injected'), { code: 'LEVEL_INJECTED' })

export class LifeScene {
  readonly setting: Setting
  readonly root: any
  readonly db: any
  readonly others: any[] = []
  replicator!: DatabaseReplicator<any>
  /** What must never happen, as it happens. */
  readonly violations: string[] = []
  /** What fails the next time it is tried. */
  readonly faults = new Set<'open' | 'close' | 'resource' | 'batch'>()
  readonly timers = new Set<object>()
  readonly socket: string
  readonly #folder = mkdtempSync(join(tmpdir(), 'quorum-level-'))
  readonly #iterators = new Set<object>()
  #isOpen = false

  constructor (setting: Setting) {
    this.setting = setting
    this.socket = process.platform === 'win32' ? join('\\\\?\\pipe', this.#folder) : join(this.#folder, 'port')
    this.root = setting.store === 'memory' ? new MemoryLevel() : new ClassicLevel(join(this.#folder, 'db'))
    this.#watchStorage()
    this.db = setting.wraps === 'root' ? this.root : this.root.sublevel('wrapped')
  }

  /** Null if it has wrapped the database in this turn. */
  wrap (): Promise<void> | null {
    const { when } = this.setting
    if (when === 'new') return this.#wrap()
    const waiting = when === 'opening' ? once(this.db, 'opening') : when === 'open' ? this.db.open() : this.root.close()
    return Promise.allSettled([waiting]).then(() => { this.#wrap() })
  }

  async isListening (): Promise<boolean> {
    const socket = connect(this.socket)
    const [connected] = await Promise.allSettled([once(socket, 'connect')])
    socket.destroy()
    return connected.status === 'fulfilled'
  }

  /** The files by which running nodes hold their directory. */
  get locks (): string[] {
    return readdirSync(this.#folder, { recursive: true, encoding: 'utf8' }).filter(name => name.endsWith('.run'))
  }

  async dispose (): Promise<void> {
    await Promise.all(this.others.map(({ db }) => db.close()))
    rmSync(this.#folder, { recursive: true, force: true })
  }

  #wrap (): null {
    const board = new Switchboard()
    const ports = this.setting.peers === 'none' ? [] : [1, 2, 3]
    const optionsOf = (port: number) => ({
      ...addressOf(port),
      peers: ports.filter(other => other !== port).map(addressOf),
      transport: board.transport(port),
      ...ports.length > 0 ? { minConsensus: 1 } : {},
      // No shutdown may depend on a timeout: these are longer than the test waits.
      writeTimeoutMs: 600_000,
      readTimeoutMs: 600_000,
      drainTimeoutMs: 600_000
    })
    const env: Environment = {
      ...realEnvironment,
      setTimer: (fn, delayMs, keepsAlive) => {
        const timer = realEnvironment.setTimer(() => { this.timers.delete(timer); fn() }, delayMs, keepsAlive)
        this.timers.add(timer)
        return { cancel: () => { this.timers.delete(timer); timer.cancel() } }
      }
    }
    this.replicator = new DatabaseReplicator(this.db, optionsOf(1), { ...realInternals, env })
    board.add({ db: this.db, replicator: this.replicator, address: addressOf(1) })
    for (const port of this.setting.peers === 'up' ? [2, 3] : []) {
      const db = new MemoryLevel<string, string>()
      const other = { db, replicator: Replicator(db, optionsOf(port)).on('error', () => {}), address: addressOf(port) }
      board.add(other)
      this.others.push(other)
    }
    return null
  }

  #watchStorage (): void {
    const { root } = this
    const fails = (what: 'open' | 'close' | 'resource' | 'batch'): void => { if (this.faults.delete(what)) throw injected }
    const around = (name: string, fn: (original: () => any) => any): void => {
      const original = root[name]
      root[name] = (...args: unknown[]) => fn(() => original.apply(root, args))
    }
    for (const name of ['_get', '_getMany', '_batch', '_iterator', '_keys', '_values']) {
      around(name, original => {
        if (this.#isOpen) return original()
        this.violations.push(`${name} of a closed storage`)
        throw injected
      })
    }
    around('_batch', async original => { fails('batch'); await original() })
    around('_iterator', original => {
      const iterator = original()
      const close = iterator._close
      iterator._close = async () => { await close.call(iterator); this.#iterators.delete(iterator) }
      // Reading takes a moment, so that a shutdown can come in between.
      const nextv = iterator._nextv
      iterator._nextv = async (...args: unknown[]) => { await sleep(1); return nextv.apply(iterator, args) }
      this.#iterators.add(iterator)
      return iterator
    })
    around('_open', async original => {
      await new Promise(setImmediate)
      fails('open')
      await original()
      this.#isOpen = true
      root.attachResource({ close: async () => { fails('resource') } })
    })
    around('_close', async original => {
      if (this.#iterators.size > 0) this.violations.push('the storage closes under an iterator')
      fails('close')
      this.#isOpen = false
      await original()
    })
  }
}
