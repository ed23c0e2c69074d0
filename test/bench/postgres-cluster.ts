/** A PostgreSQL primary and two synchronous standbys on the loopback. */
import { execFile } from 'node:child_process'
import { appendFile, chown, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { Server } from './server.ts'

const host = '127.0.0.1'
const nobody = 65534

const settings = `
listen_addresses = '${host}'
unix_socket_directories = ''
max_connections = 150
# All data are in memory, and all statements are short.
random_page_cost = 1.1
jit = off
# No checkpoint falls into the rounds of others.
max_wal_size = 4GB
checkpoint_timeout = 1h
# A commit waits until both standbys have flushed it.
synchronous_standby_names = 'FIRST 2 (*)'
`

/** Resolves with what `use` makes of the primary's port. The user and the database are `postgres`. By default, its buffers hold all data. */
export async function withPostgres<T> (folder: string, use: (port: number) => Promise<T>, bufferBytes = 2 ** 30): Promise<T> {
  const cwd = join(folder, 'postgres')
  // PostgreSQL refuses to run as root.
  const isRoot = process.getuid?.() === 0
  // Only the PATH is passed on, so that no PG* variable changes a setting or an address.
  const options = { cwd, env: { PATH: process.env.PATH }, ...isRoot && { uid: nobody, gid: nobody } }
  const run = (program: string, ...args: string[]): Promise<unknown> => promisify(execFile)(program, args, options)
  await mkdir(cwd)
  if (isRoot) await chown(cwd, nobody, nobody)
  const ports = await freePorts(3)
  const servers: Server[] = []
  try {
    for (const [i, port] of ports.entries()) {
      const data = join(cwd, `node-${i}`)
      if (i === 0) {
        await run('initdb', '-D', data, '-A', 'trust', '-U', 'postgres', '-E', 'UTF8', '--locale=C', '--no-sync')
        await appendFile(join(data, 'postgresql.conf'), `${settings}shared_buffers = ${bufferBytes}B\n`)
      } else {
        await run('pg_basebackup', '-D', data, '-h', host, '-p', String(ports[0]), '-U', 'postgres', '-R', '-c', 'fast', '--no-sync')
      }
      const server = new Server('postgres', ['-D', data, '-p', String(port)], options)
      servers.push(server)
      await server.logged(i === 0 ? /ready to accept connections/ : /started streaming WAL/)
    }
    return await use(ports[0]!)
  } finally {
    // An immediate shutdown, which also ends the backends and frees the shared memory.
    await Promise.all(servers.map(server => server.kill('SIGQUIT')))
  }
}
