import tape from 'tape'
import type { Host } from '../../../lib/core/model/host.ts'
import type { Log } from '../../../lib/core/log/log.ts'
import type { LogClock } from '../../../lib/core/members/log-clock.ts'
import { Peers } from '../../../lib/core/members/peers.ts'
import { ReadIndexes } from '../../../lib/core/catch-up/read-index.ts'
import type { Eligibility } from '../../../lib/core/catch-up/eligibility.ts'

tape('a question that comes again is answered, however long commits take', { timeout: 30_000 }, async (t) => {
  const log = { committed: 10, end: 20, cuts: 0 }
  const answers: unknown[] = []
  const host = { send: (_to: string, message: object) => { answers.push(message) } }
  const parts = { log: log as Log, eligibility: { isCurrent: true } as Eligibility, peers: new Peers(), clock: { reading: null } as LogClock }
  const indexes = new ReadIndexes(host as unknown as Host, parts)
  indexes.onReadIndex('o', 1)
  Object.assign(log, { committed: 19, end: 40 })
  indexes.onReadIndex('o', 1)
  t.deepEqual(answers, [])
  Object.assign(log, { committed: 20, end: 50 })
  indexes.answer()
  t.deepEqual(answers, [{ type: 'index', number: 1, position: 20 }])
  indexes.onReadIndex('o', 2)
  Object.assign(log, { committed: 49, end: 60 })
  indexes.answer()
  t.equal(answers.length, 1, 'a new one waits for the new end')
})
