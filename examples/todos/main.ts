/** A shared to-do list that works offline: `npm run todos`. One node serves the page and its stream. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { ClassicLevel } from 'classic-level'
import { build } from 'esbuild'
import express from 'express'
import { Replicator } from 'quorum-level'
import { live } from 'quorum-level/live'
import { mutators } from './mutators.ts'

const help = `npm run todos -- [OPTIONS]

Serves a shared to-do list that works offline.

  --port N     on 127.0.0.1 (default: 8300; 0 takes a free one)
  --data DIR   where the database is kept (default: ./data/todos)
  --help`

const users = ['ann', 'bob']

async function main (port: number, data: string): Promise<void> {
  const site = join(data, 'site')
  await build({
    entryPoints: ['page.ts', 'service-worker.js', 'index.html'].map(file => fileURLToPath(new URL(`page/${file}`, import.meta.url))),
    outdir: site,
    bundle: true,
    format: 'esm',
    loader: { '.html': 'copy' }
  })

  const db = new ClassicLevel(join(data, 'db'))
  const replicator = Replicator(db)
  await replicator.ready()
  const todos = db.sublevel('todos', { valueEncoding: 'json' })
  const streams = live(replicator, { secret: 'only for this example', devices: db.sublevel('devices') })

  const app = express().use(express.static(site))
  // GET follows the list, and POST also brings mutations. A real site takes the user from its session, not the URL.
  app.all('/live/:user', (request, response) => {
    const { user } = request.params
    if (users.includes(user)) streams.serve(request, response, { user, db: todos, mutators })
    else response.sendStatus(401)
  })
  const server = app.listen(port, '127.0.0.1')
  await once(server, 'listening')
  replicator.beforeClose(() => { server.close().closeAllConnections() })
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => { void db.close() })

  for (const user of users) console.log(`${user}: http://127.0.0.1:${(server.address() as AddressInfo).port}/?user=${user}`)
  console.log('Open both. Let ann work offline, claim the same item as both, and bring ann back. Ctrl-C stops the server.')
}

try {
  const { values } = parseArgs({
    options: { port: { type: 'string', default: '8300' }, data: { type: 'string', default: 'data/todos' }, help: { type: 'boolean' } }
  })
  if (!/^\d+$/.test(values.port)) throw new Error(`--port takes a whole number, not "${values.port}"`)
  if (values.help === true) console.log(help)
  else await main(Number(values.port), resolve(values.data))
} catch (error) {
  console.error((error as Error).message)
  process.exit(1)
}
