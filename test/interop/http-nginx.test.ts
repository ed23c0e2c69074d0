/** `httpTransport()` through nginx, with the location of examples/transports/README.md. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import http from 'node:http'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import type { Address } from '../../index.ts'
import { httpTransport } from '../../lib/net/transports/http.ts'
import { npmEnvironment } from '../support/from-npm.ts'
import { assertAllRoles, host, listen, startNode } from '../support/http-nodes.ts'
import { defer, eventually, manual, tempDirectory } from '../support/toolkit.ts'
import { authority } from './certificate.ts'

const timeout = 300_000
const { cert: ca, issue } = authority()
const location = manual('examples/transports/README.md').block('nginx')

/** Starts nginx with one port for each target, and returns their addresses. */
async function startProxy (t: Test, targets: readonly Address[], isSecure: boolean): Promise<Address[]> {
  const installer = ['scripts/programs/install-nginx.js']
  const prefix = execFileSync(process.execPath, installer, { encoding: 'utf8', env: npmEnvironment() }).trim()
  const folder = await tempDirectory(t)
  const { key, cert } = issue('localhost', { names: [host] })
  writeFileSync(join(folder, 'identity.pem'), key + cert)
  const ports = await freePorts(targets.length)
  const servers = targets.map(({ port }, i) => `server {
    listen ${host}:${ports[i]} ${isSecure ? 'ssl' : ''};
    ${location.replace('8080', String(port))}
    location / { return 404; }
  }`)
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(name => `${name}_temp_path ${name};`)
  writeFileSync(join(folder, 'nginx.conf'), `
    daemon off; master_process off; user ${userInfo().username}; pid nginx.pid; error_log stderr crit;
    events {}
    http {
      access_log off; ssl_certificate identity.pem; ssl_certificate_key identity.pem;
      ${[...paths, ...servers].join('\n')}
    }`)
  const nginx = spawn(join(prefix, 'sbin/nginx'), ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], { stdio: 'inherit' })
  const exited = once(nginx, 'exit')
  defer(t, async () => {
    nginx.kill('SIGKILL')
    await exited
  })
  await eventually(() => fetch(`http://${host}:${ports[0]}`).then(response => response.text(), () => false))
  return ports.map(port => ({ host, port }))
}

for (const isSecure of [false, true]) {
  test(`all roles replicate through nginx, ${isSecure ? 'which ends TLS' : 'in plain text'}`, { timeout }, async t => {
    const servers = [0, 1, 2].map(() => http.createServer())
    const peers = await startProxy(t, await Promise.all(servers.map(server => listen(t, server))), isSecure)
    await assertAllRoles(t, servers, peers, httpTransport({ https: isSecure && { ca } }))
  })
}

test("a node reports nginx's 404 and 502", { timeout }, async t => {
  const [port = 0] = await freePorts(1)
  const peers = await startProxy(t, [{ host, port }], false)
  for (const [path, status] of [['/elsewhere', 404], ['/quorum-level', 502]] as const) {
    const [error] = await once(startNode(t, { peers, transport: httpTransport({ path }) }), 'error')
    t.match(error.message, new RegExp(`HTTP status ${status}`))
  }
})
