import test from 'tape'
import { nothingAfter, receive, updateOf } from '../../../../lib/add-ons/live/client/received.ts'
import type { Change, LiveEvent } from '../../../../lib/add-ons/live/format.ts'

const empty = { owner: 'ann', position: '', complete: false }
const complete = { owner: 'ann', position: 'p0', complete: true }
const receipt = 'unknown' as const
const open = { type: 'open', format: 1, user: 'ann', resumed: true, heartbeatMs: 1 } as const
const ready = { type: 'ready' } as const
const change = (key: string): Change => [key, 'value']
const changes = (key: string): LiveEvent => ({ type: 'changes', position: `after ${key}`, changes: [change(key)] })

function after (stored: typeof empty, ...events: LiveEvent[]) {
  const received = events.reduce((received, event) => receive(Object.freeze(received), event, stored), nothingAfter(stored, undefined))
  return { state: received.state, update: updateOf(received, stored) }
}

test('changes are stored as they arrive, with the last position', { timeout: 30_000 }, async (t) => {
  t.same(after(complete, open, changes('a'), changes('b')), {
    state: { ...complete, position: 'after b' },
    update: { changes: [change('a'), change('b')], isReplacement: false, answer: undefined }
  })
  t.equal(after(complete, open).state, complete, 'without changes, there is nothing to write')
  t.same(after(empty, open, ready).state, { ...empty, complete: true })
})

test('a complete copy is replaced only at ready, by what followed the last restart', { timeout: 30_000 }, async (t) => {
  const events: LiveEvent[] = [{ ...open, resumed: false }, changes('a'), ready, { type: 'reset' }, changes('b')]
  t.equal(after(complete, ...events).update, undefined)
  t.same(after(complete, ...events, ready).update, { changes: [change('b')], isReplacement: true, answer: undefined })
  t.same(after(empty, ...events).update, { changes: [change('b')], isReplacement: false, answer: undefined })
})

test('an answer is stored only at ready, also after a restart', { timeout: 30_000 }, async (t) => {
  const events: LiveEvent[] = [{ ...open, receipt }, changes('a')]
  t.equal(after(complete, ...events).update, undefined)
  t.same(after(empty, ...events).update, { changes: [change('a')], isReplacement: false, answer: undefined })
  t.equal(after(complete, ...events, { type: 'reset' }, ready).update?.answer?.receipt, receipt)
})
