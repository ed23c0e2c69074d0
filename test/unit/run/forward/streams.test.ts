/** Random callers, while the program is switched over and killed. Each side's bytes are compared with what the other has sent. */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../../../examples/cluster/free-ports.ts'
import { Random } from '../../../../lib/tools/sim/index.ts'
import type { End, Program } from '../../../support/program/forwarding.ts'
import { front, program, routeTo } from '../../../support/program/forwarding.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { eventually } from '../../../support/toolkit.ts'

const timeout = 120_000
const ID_BYTES = 8
const GREETING = Buffer.from('hello')

interface Call { readonly sent: Buffer, readonly end: End, readonly givesUp: boolean, isExposed: boolean }

/** Begins with the caller's number. No part of it repeats. */
function streamOf (id: number, length: number): Buffer {
  return Buffer.concat([Buffer.from(String(id).padStart(ID_BYTES)), createHash('shake128', { outputLength: length }).update(String(id)).digest()])
}

const isPrefix = (part: Buffer, whole: Buffer): boolean => part.equals(whole.subarray(0, part.length))

async function search (t: Test, seed: number): Promise<string[]> {
  const random = new Random(seed)
  const { forwarder, call } = await front(t)
  const calls: Call[] = []
  const open = new Set<Call>()
  const programs: Program[] = []

  /** Sends a part before the greeting, and the rest in pieces after it. Then it half-closes, and reads the echo. */
  async function makeCall (random: Random): Promise<void> {
    const sent = streamOf(calls.length, Math.floor(random.skewed(0, 400_000)))
    const made: Call = { sent, end: call(), givesUp: random.chance(0.15), isExposed: false }
    const { socket, outcome } = made.end
    calls.push(made)
    open.add(made)
    let offset = random.chance(0.3) ? 0 : 1 + random.below(Math.min(sent.length, 60_000))
    if (offset > 0) socket.write(sent.subarray(0, offset))
    if (made.givesUp) {
      await Promise.race([once(socket, 'connect').then(() => delay(random.below(20))), outcome]).catch(() => {})
      random.chance(0.5) ? socket.destroy() : socket.resetAndDestroy()
    } else {
      await Promise.race([new Promise(resolve => socket.once('data', resolve)), outcome])
      while (offset < sent.length && !socket.destroyed) {
        socket.write(sent.subarray(offset, offset += 1 + random.below(150_000)))
        if (random.chance(0.5)) await delay(random.below(3))
      }
      socket.end()
    }
    await outcome
    open.delete(made)
  }

  const state = { isOver: false }
  const calling = Promise.all(Array.from({ length: 8 }, async () => {
    for (const own = random.fork(); !state.isOver; await delay(own.below(8))) await makeCall(own)
  }))
  for (let term = 1; ; term++) {
    // The route is known before the program listens.
    const [port = 0] = await freePorts(1)
    forwarder.setRoute(routeTo(`term ${term}`, port))
    await delay(random.below(30))
    const started = await program(t, ({ socket }) => { socket.write(GREETING); socket.pipe(socket) }, port)
    programs.push(started)
    await delay(random.below(60))
    if (term === 5) break
    if (random.chance(0.4)) {
      for (const one of open) one.isExposed = true
      started.server.close()
      for (const { socket } of started.ends) socket.writableEnded ? socket.destroy() : socket.resetAndDestroy()
    } else {
      forwarder.setRoute(routeTo(`term ${term}`, null))
      // Node.js may accept only one connection of the backlog in each turn.
      for (let seen = -1; seen !== started.ends.length; await delay(5)) seen = started.ends.length
      await new Promise(resolve => started.server.close(resolve))
    }
    forwarder.setRoute(null)
    await delay(random.below(30))
  }
  state.isOver = true
  await calling
  const ends = programs.flatMap(({ ends }) => ends)
  await eventually(() => ends.every(({ socket }) => socket.destroyed))

  const faults: string[] = []
  const delivered = new Set<number>()
  for (const { bytes } of ends.filter(({ bytes }) => bytes.length >= ID_BYTES)) {
    const id = Number(bytes.subarray(0, ID_BYTES).toString())
    if (delivered.has(id)) faults.push(`call ${id} was delivered twice`)
    if (!isPrefix(bytes, calls[id]?.sent ?? Buffer.alloc(0))) faults.push(`the program got other bytes than call ${id} sent`)
    delivered.add(id)
  }
  for (const [id, { sent, end, givesUp, isExposed }] of calls.entries()) {
    const [expected, outcome] = [Buffer.concat([GREETING, sent]), await end.outcome]
    if (outcome === 'ECONNREFUSED') faults.push(`call ${id} was refused`)
    if (!isPrefix(end.bytes, expected)) faults.push(`call ${id} got other bytes than the program sent`)
    const isWhole = outcome === 'end' && end.bytes.length === expected.length
    if (!givesUp && !isExposed && !isWhole) faults.push(`call ${id} has failed without a kill: ${outcome}`)
  }
  return delivered.size === 0 ? ['nothing was delivered'] : faults
}

test('no byte arrives twice or out of order, no call is refused, and only a kill fails one', { timeout }, async t => {
  for (const seed of seedsOr(1, 3)) t.same(await search(t, seed), [], `seed ${seed}`)
})
