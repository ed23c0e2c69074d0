/**
 * A private network of the hosts db1, db2 and db3, and one for the callers. Each host has its own network namespace and
 * its own /etc/hosts, in which its name is 127.0.1.1, as on Debian. No route leaves the network, and no root is needed.
 */
import { execFileSync, spawn } from 'node:child_process'
import type { ChildProcess, StdioOptions } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { Test } from 'tape'
import { defer } from '../toolkit.ts'

const NAMES = ['callers', 'db1', 'db2', 'db3']
const addressOf = (name: string): string => `192.0.2.${10 + NAMES.indexOf(name)}`

/** Connects from the callers' host, and passes the socket to the test. The pause keeps it from reading first. */
const DIALER = `process.on('message', ({ id, host, port }) => {
  const socket = require('node:net').connect(port, host, () => process.send({ id }, socket)).pause()
  socket.on('error', ({ message }) => process.send({ id, message }))
})`

export class Host {
  readonly name: string
  /** The working directory of its programs. */
  readonly folder: string
  /** A process that keeps the namespaces, and ends with the test's process. */
  readonly pid: number

  constructor (name: string, folder: string, pid: number) {
    this.name = name
    this.folder = folder
    this.pid = pid
  }

  /** The arguments of `nsenter` that run `command` on this host, in the same process. */
  enter (command: readonly string[]): string[] {
    return [`--target=${this.pid}`, '--user', '--preserve-credentials', '--net', '--mount', 'env', `--chdir=${this.folder}`, ...command]
  }

  spawn (command: readonly string[], variables = {}, stdio: StdioOptions = ['ignore', 'pipe', 'pipe']): ChildProcess {
    return spawn('nsenter', this.enter(command), { env: { ...process.env, ...variables }, stdio })
  }

  /** Signals every process on this host, except the one that keeps its namespaces. */
  signalAll (signal: NodeJS.Signals): void {
    const network = readlinkSync(`/proc/${this.pid}/ns/net`)
    for (const pid of readdirSync('/proc').map(Number).filter(pid => pid > 0 && pid !== this.pid)) {
      try {
        if (readlinkSync(`/proc/${pid}/ns/net`) === network) process.kill(pid, signal)
      } catch (error) {
        // The process has ended, or is another user's.
        if (!['ENOENT', 'ESRCH', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
      }
    }
  }

  sh (script: string): string {
    return execFileSync('nsenter', this.enter(['sh', '-ec', script]), { encoding: 'utf8', stdio: 'pipe' })
  }
}

export interface Network {
  readonly callers: Host
  readonly hosts: readonly [Host, Host, Host]
  /** Connects from the callers' host. */
  connect (host: string, port: number): Promise<Socket>
  accepts (host: string, port: number): Promise<boolean>
  /** Returns a port of the test's 127.0.0.1 that leads there, for clients that take an address. */
  forward (host: string, port: number, onRefused?: (error: Error) => void): Promise<number>
  /** Drops or passes the host's packets, at the switch. */
  setLink (host: Host, state: 'up' | 'down'): void
}

/** The hosts' folders are made in `parent`. */
export async function privateNetwork (t: Test, parent: string): Promise<Network> {
  execFileSync(process.execPath, ['scripts/programs/install-iproute.js'])

  async function addHost (name: string, within?: Host): Promise<Host> {
    const folder = mkdtempSync(join(parent, `${name}-`))
    const lines = NAMES.map(other => `${other === name ? '127.0.1.1' : addressOf(other)} ${other}\n`)
    writeFileSync(join(folder, 'hosts'), `127.0.0.1 localhost\n${lines.join('')}`)
    const script = 'mount --bind "$0" /etc/hosts; ip link set lo up; echo; exec cat'
    const unshare = ['--net', '--mount', 'sh', '-ec', script, join(folder, 'hosts')]
    const stdio: StdioOptions = ['pipe', 'pipe', 'inherit']
    const keeper = within?.spawn(['unshare', ...unshare], {}, stdio) ?? spawn('unshare', ['--map-root-user', ...unshare], { stdio })
    defer(t, () => keeper.kill())
    await new Promise((resolve, reject) => {
      keeper.on('error', reject).on('exit', () => { reject(new Error(`The namespaces of ${name} could not be made`)) })
      keeper.stdout!.once('data', resolve)
    })
    return new Host(name, folder, keeper.pid!)
  }

  const callers = await addHost('callers')
  callers.sh(`ip link add switch up type bridge; ip address add ${addressOf('callers')}/24 dev switch`)
  const hosts = await Promise.all(NAMES.slice(1).map(name => addHost(name, callers))) as [Host, Host, Host]
  for (const host of hosts) {
    callers.sh(`ip link add ${host.name} up master switch type veth peer name eth0 netns ${host.pid}`)
    host.sh(`ip address add ${addressOf(host.name)}/24 dev eth0; ip link set eth0 up`)
  }

  const dialer = callers.spawn([process.execPath, '-e', DIALER], {}, ['ignore', 'inherit', 'inherit', 'ipc'])
  defer(t, () => dialer.kill())
  const waiting = new Map<number, (socket: Socket | undefined, message?: string) => void>()
  dialer.on('message', ({ id, message }: { id: number, message?: string }, socket) => {
    waiting.get(id)?.(socket as Socket | undefined, message)
    waiting.delete(id)
  })
  let ids = 0
  const connect = (host: string, port: number): Promise<Socket> => new Promise((resolve, reject) => {
    waiting.set(++ids, (socket, message) => { socket === undefined ? reject(new Error(message)) : resolve(socket.setNoDelay()) })
    dialer.send({ id: ids, host, port }, error => { if (error !== null) reject(error) })
  })

  async function forward (host: string, port: number, onRefused?: (error: Error) => void): Promise<number> {
    const server = createServer({ noDelay: true }, near => {
      // The client learns of any failure from its closed connection.
      const close = (): void => { near.destroy() }
      near.on('error', close)
      const connecting = connect(host, port)
      connecting.catch((error: Error) => onRefused?.(error))
      connecting.then(far => pipeline(near, far, near).finally(() => far.destroy())).catch(close)
    }).listen(0, '127.0.0.1')
    defer(t, () => server.close())
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  }

  return {
    callers,
    hosts,
    connect,
    forward,
    accepts: (host, port) => connect(host, port).then(socket => Boolean(socket.destroy()), () => false),
    setLink ({ name }, state) { callers.sh(`ip link set ${name} ${state === 'up' ? 'master switch' : 'nomaster'}`) }
  }
}
