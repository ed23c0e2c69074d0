/** nginx as a TCP proxy, with a worker for each core, a listening socket for each worker, and no log of requests. */
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { availableParallelism, userInfo } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { root } from '../../support/folders.ts'
import { npmEnvironment } from '../../support/from-npm.ts'
import { eventually } from '../../support/toolkit.ts'
import { Server } from '../server.ts'
import type { Place } from './systems.ts'

export interface Proxy { readonly port: number, readonly pids: readonly number[] }

export async function startNginx ({ folder, started }: Place, target: number): Promise<Proxy> {
  const prefix = execFileSync(process.execPath, ['scripts/programs/install-nginx.js'], { cwd: root, encoding: 'utf8', env: npmEnvironment() }).trim()
  const [port] = await freePorts(1) as [number]
  const workers = availableParallelism()
  writeFileSync(join(folder, 'nginx.conf'), `
    load_module ${prefix}/lib/nginx/modules/ngx_stream_module.so;
    daemon off; user ${userInfo().username}; pid nginx.pid; error_log stderr notice;
    worker_processes ${workers};
    events { worker_connections 16000; }
    stream {
      server {
        listen 127.0.0.1:${port} reuseport backlog=4096;
        proxy_pass 127.0.0.1:${target};
        proxy_half_close on;
        proxy_buffer_size 64k;
        error_log stderr crit;
      }
    }`)
  const server = new Server(join(prefix, 'sbin/nginx'), ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'])
  const workerPids = (): number[] => [...server.log.matchAll(/start worker process (\d+)/g)].map(([, pid]) => Number(pid))
  // SIGKILL of the master would leave its workers running.
  const killWorkers = (): void => {
    server.signal('SIGKILL')
    for (const pid of workerPids()) process.kill(pid, 'SIGKILL')
  }
  process.prependListener('exit', killWorkers)
  started.push({ kill: () => server.kill('SIGTERM').finally(() => process.off('exit', killWorkers)) })
  await server.logged(/start worker process/)
  await eventually(() => workerPids().length === workers)
  return { port, pids: workerPids() }
}
