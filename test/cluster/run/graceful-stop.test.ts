/** The guide's stop handler, beside an event stream and a busy pool of connections. */
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { request, service } from '../../support/program/service.ts'
import { untilStandbys } from '../../support/program/status.ts'
import { guide } from '../../support/standby/site.ts'
import { defer } from '../../support/toolkit.ts'

const SWITCHOVERS = 20
const CALLERS = 12

test(`${SWITCHOVERS} switchovers fail no short request`, { timeout: 900_000 }, async t => {
  const hosts = await service(t, ['--health', '/health'], { code: guide.block('stop handler') })
  for (const host of hosts) host.start()
  await untilStandbys(hosts[0].machine, 2)
  const over = new AbortController()
  defer(t, () => { over.abort() })
  const acknowledged: string[] = []
  const failures: string[] = []
  let streams = 0

  async function call (caller: number): Promise<void> {
    for (let i = 0; !over.signal.aborted; i++) {
      const key = `${caller}-${i}`
      await fetch(`http://127.0.0.1:${hosts[caller % 3]!.port}/put/${key}`, { method: 'POST' }).then(response => response.text())
        .then(() => acknowledged.push(key), error => failures.push(String(error.cause)))
      await delay(10 * caller + 20)
    }
  }
  async function listen (): Promise<void> {
    for (; !over.signal.aborted; streams++) {
      await fetch(`http://127.0.0.1:${hosts[0].port}/events`, { signal: over.signal }).then(response => response.text()).catch(() => delay(10))
    }
  }
  const load = Promise.all([listen(), ...Array.from({ length: CALLERS }, (_, caller) => call(caller))])
  const surprises: string[] = []
  for (let i = 0; i < SWITCHOVERS; i++) {
    await untilStandbys(hosts[0].machine, 2)
    const { code, text } = await hosts[i % 3]!.machine.steer('switchover')
    if (code !== 0 || text.includes('killed')) surprises.push(text)
  }
  over.abort()
  await load

  t.same(surprises, [])
  t.ok(streams >= SWITCHOVERS, `each stop had an event stream: ${streams} in all`)
  t.same(failures, [], `of ${acknowledged.length} requests`)
  t.same(JSON.parse(await request(hosts[0].port, '/keys') ?? ''), acknowledged.toSorted())
})

test('a request that is in progress when the handler closes the server is answered', { timeout: 300_000 }, async t => {
  // This request ends only after the close, wherever a busy machine puts that.
  const code = `${guide.block('stop handler')}
    const [handle] = server.listeners('request')
    server.removeAllListeners('request').on('request', async (request, response) => {
      if (request.url === '/slow') console.log('slow')
      while (request.url === '/slow' && server.listening) await sleep(10)
      handle(request, response)
    })`
  const [host] = await service(t, ['--health', '/health'], { code })
  const supervisor = host.start('alone')
  await untilStandbys(host.machine, 0)
  const reply = request(host.port, '/slow', 120_000)
  await supervisor.prints(/slow/)
  t.equal((await host.machine.steer('restart')).code, 0)
  t.equal(await reply, 'db1 release 1')
})
