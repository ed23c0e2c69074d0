/** One node in memory, which serves the pages of the scenario collection and their rows. */
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import express from 'express'
import { MemoryLevel } from 'memory-level'
import { Replicator } from '../../../index.ts'
import { live } from '../../../lib/add-ons/live/index.ts'
import { serve } from './serve.ts'

export interface IssuesServerMethods {
  port (): number
  /** Changes the title of the second row of the list. Resolves with the time at which the put began. */
  rename (title: string): Promise<number>
}

interface Issue { id: string, title: string, status: string, rank: number }

const { project, count } = JSON.parse(process.argv[2] as string) as { project: string, count: number }
const { mutators } = await import(pathToFileURL(join(project, 'mutators.js')).href)

/** About 200 bytes of JSON. Half of the rows are open, and all but the first two are ranked out of key order. */
function issueAt (i: number): Issue {
  return {
    id: `i${String(i).padStart(6, '0')}`,
    title: `Issue ${i}.`.padEnd(144, ' Steps to see it.'),
    status: i === 0 || i % 2 === 1 ? 'open' : 'closed',
    rank: i < 2 ? i - 2 : i * 7919 % count
  }
}

const db = new MemoryLevel()
const replicator = Replicator(db)
await replicator.ready()
const issues = db.sublevel<string, Issue>('issues', { valueEncoding: 'json' })
for (let start = 0; start < count; start += 1000) {
  const rows = Array.from({ length: Math.min(1000, count - start) }, (_, i) => issueAt(start + i))
  await issues.batch(rows.map((value) => ({ type: 'put', key: value.id, value })))
}
const streams = live(replicator, { secret: 'the secret of the bench', devices: db.sublevel('devices') })
const bareStreams = new Set<ServerResponse>()

const server = express()
  .all('/live', (request, response) => { streams.serve(request, response, { user: 'ann', db: issues, mutators }) })
  .get('/all', async (_, response) => { response.end(JSON.stringify(await issues.values().all())) })
  .get('/events', (_, response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' }).flushHeaders()
    bareStreams.add(response.on('close', () => bareStreams.delete(response)))
  })
  .use(express.static(join(project, 'site')))
  .listen(0, '127.0.0.1')
await once(server, 'listening')

serve({
  port: () => (server.address() as AddressInfo).port,
  async rename (title) {
    const [begun, issue] = [Date.now(), { ...issueAt(1), title }]
    await issues.put(issue.id, issue)
    for (const response of bareStreams) response.write(`data: ${JSON.stringify(issue)}\n\n`)
    return begun
  }
} satisfies IssuesServerMethods)
