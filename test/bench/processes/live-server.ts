/** One node that sends its writes to many clients: by `quorum-level/live`, or by a bare broadcast of node:http. */
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Replicator } from '../../../index.ts'
import { live } from '../../../lib/add-ons/live/index.ts'
import type { FootprintMethods } from './footprint.ts'
import { footprintMethods } from './footprint.ts'
import { openLevel } from './level.ts'
import { serve } from './serve.ts'

export interface LiveServerMethods extends FootprintMethods {
  port (): number
  /** User and system time of the process so far. */
  cpuUs (): number
  /** Puts 100 bytes into a room: the time at which the put began. */
  publish (room: number): Promise<void>
}

const { location, isBare } = JSON.parse(process.argv[2] as string) as { location: string, isBare: boolean }
const db = await openLevel(location)
const replicator = Replicator(db)
await replicator.ready()
const streams = live(replicator, { secret: 'the secret of the bench' })
const rooms = new Map<string, ServerResponse[]>()

const server = createServer((request, response) => {
  const [, room = '', user = ''] = (request.url as string).split('/')
  if (!isBare) return streams.serve(request, response, { user, db, gte: `${room}/`, lt: `${room}0` })
  response.writeHead(200, { 'content-type': 'text/event-stream' }).write('data: {"type":"ready"}\n\n')
  if (rooms.get(room)?.push(response) === undefined) rooms.set(room, [response])
})
await once(server.listen(0, '127.0.0.1'), 'listening')

serve({
  ...footprintMethods(),
  port: () => (server.address() as AddressInfo).port,
  cpuUs: () => process.cpuUsage().user + process.cpuUsage().system,
  async publish (room) {
    const value = `sent ${performance.timeOrigin + performance.now()}`.padEnd(100)
    await db.put(`${room}/key`, value)
    const event = Buffer.from(`data: ${JSON.stringify(value)}\n\n`)
    for (const response of rooms.get(String(room)) ?? []) response.write(event)
  }
} satisfies LiveServerMethods)
