import { getEventListeners } from 'node:events'
import test from 'tape'
import { ErrorReporter } from '../../../lib/base/error-reporter.ts'
import { abortable, backoff, Conditions, PositionWaits, retry, sleep, withSignal } from '../../../lib/base/wait.ts'
import type { WaitOptions } from '../../../lib/base/wait.ts'
import { Random } from '../../support/check/random.ts'
import { seedsOr } from '../../support/seeds.ts'
import { scaled } from '../../support/tier.ts'

const timeout = 60_000
const crowd = scaled(100_000)

class Clock {
  now = 0
  readonly timers = new Set<{ at: number, fn: () => void }>()

  setTimer (fn: () => void, delayMs: number) {
    const timer = { at: this.now + delayMs, fn }
    this.timers.add(timer)
    return { cancel: () => { this.timers.delete(timer) } }
  }

  async pass (ms: number): Promise<void> {
    this.now += ms
    for (const timer of this.timers) if (timer.at <= this.now && this.timers.delete(timer)) timer.fn()
    await new Promise(setImmediate)
  }
}

const outcomeOf = (promise: Promise<unknown>): Promise<unknown> => promise.catch((error: any) => error.code ?? error.message)

const kinds = {
  conditions (clock: Clock) {
    const queue = new Conditions(clock)
    let isDue = false
    return { queue, wait: (options?: WaitOptions) => queue.until(() => isDue, options), fulfil () { isDue = true; queue.check() } }
  },
  positions (clock: Clock) {
    const queue = new PositionWaits(clock)
    return { queue, wait: (options?: WaitOptions) => queue.reach(1, undefined, options), fulfil () { queue.advance(1) } }
  }
}

for (const [kind, make] of Object.entries(kinds)) {
  const endings: Record<string, [(it: ReturnType<typeof make>, clock: Clock, controller: AbortController) => unknown, unknown]> = {
    'is due': [it => { it.fulfil() }, true],
    'times out': [(_it, clock) => clock.pass(10), false],
    'is aborted': [(_it, _clock, controller) => { controller.abort() }, 'LEVEL_ABORTED'],
    'outlives its owner': [it => { it.queue.end(new Error('ended')) }, 'ended']
  }
  for (const [how, [end, expected]] of Object.entries(endings)) {
    test(`${kind}: each of ${crowd} waits ${how}, and leaves nothing behind`, { timeout }, async (t) => {
      const [clock, controller] = [new Clock(), new AbortController()]
      const it = make(clock)
      const waits = Array.from({ length: crowd }, () => outcomeOf(it.wait({ signal: controller.signal, timeoutMs: 10 })))
      t.deepEqual([it.queue.size, getEventListeners(controller.signal, 'abort').length], [crowd, 1])
      await end(it, clock, controller)
      t.deepEqual(new Set(await Promise.all(waits)), new Set([expected]))
      t.deepEqual([it.queue.size, clock.timers.size, getEventListeners(controller.signal, 'abort').length], [0, 0, 0])
    })
  }

  test(`${kind}: a wait that comes too late rejects`, { timeout }, async (t) => {
    const it = make(new Clock())
    t.equal(await outcomeOf(it.wait({ signal: AbortSignal.abort() })), 'LEVEL_ABORTED')
    it.queue.end(new Error('ended'))
    t.deepEqual([await outcomeOf(it.wait()), it.queue.size], ['ended', 0])
  })
}

test('a condition that throws rejects its wait only', { timeout }, async (t) => {
  const queue = new Conditions(new Clock())
  let step = 0
  const waits = [queue.until(() => { if (step === 1) throw new Error('mine'); return false }), queue.until(() => step === 1)]
  step = 1
  queue.check()
  t.deepEqual(await Promise.all(waits.map(outcomeOf)), ['mine', true])
})

test('positions wake exactly the waits that are due, in the order of their calls', { timeout }, async (t) => {
  for (const seed of seedsOr(1, 50)) {
    const random = new Random(seed)
    const queue = new PositionWaits<number>(new Clock())
    const model = new Map<number, { position: number, controller: AbortController }>()
    const [woken, expected]: [number[], number[]] = [[], []]
    for (let id = 0; id < 300; id++) {
      const position = random.pick([Infinity, random.integer(0, 50), random.integer(0, 50)])
      const step = random.pick(['wait', 'wait', 'wait', 'abort', 'advance', 'reposition'])
      if (step === 'wait') {
        const controller = new AbortController()
        model.set(id, { position, controller })
        void outcomeOf(queue.reach(position, id, controller).then(() => woken.push(id)))
      } else if (step === 'abort' && model.size > 0) {
        const [other, { controller }] = random.pick([...model])
        model.delete(other)
        controller.abort()
      } else if (step === 'reposition') {
        for (const wait of model.values()) if (random.next() < 0.3) wait.position = position
        queue.reposition(other => model.get(other)!.position)
      } else if (position < Infinity) {
        for (const [other, wait] of model) if (wait.position <= position && model.delete(other)) expected.push(other)
        queue.advance(position)
      }
    }
    await new Promise(setImmediate)
    t.deepEqual([woken, queue.size], [expected, model.size], `seed ${seed}`)
  }
})

test('retry() backs off, and ends with a result, another error or its signal', { timeout }, async (t) => {
  for (const [ending, expected] of [['result', 'done'], ['error', 'other'], ['signal', 'LEVEL_ABORTED']]) {
    const [clock, controller] = [new Clock(), new AbortController()]
    const times: number[] = []
    const attempt = (): string => {
      if (times.push(clock.now) < 5) throw new Error('busy')
      if (ending === 'result') return 'done'
      throw new Error(ending === 'error' ? 'other' : 'busy')
    }
    const options = { when: ({ message }: Error) => message === 'busy', pause: backoff(clock, 10, 30), signal: controller.signal }
    const result = outcomeOf(retry(attempt, options))
    await clock.pass(0)
    while (times.length < 5) await clock.pass(10)
    controller.abort()
    t.deepEqual([await result, times, clock.timers.size], [expected, [0, 10, 30, 60, 90], 0])
  }
})

test('sleep() and abortable() end with their signal', { timeout }, async (t) => {
  const [clock, controller] = [new Clock(), new AbortController()]
  const { signal } = controller
  t.equal(await abortable(Promise.resolve(1), signal), 1)
  const waits = [sleep(clock, 10, signal), abortable(new Promise(() => {}), signal)].map(outcomeOf)
  controller.abort()
  t.deepEqual([await Promise.all(waits), clock.timers.size], [['LEVEL_ABORTED', 'LEVEL_ABORTED'], 0])
})

test('withSignal() aborts with a parent, at its timeout, and at the end, and leaves nothing behind', { timeout }, async (t) => {
  const [parent, start] = [new AbortController(), new AbortController()]
  const timers = new Set<() => void>()
  const env = {
    setTimer (fn: () => void) {
      timers.add(fn)
      return { cancel () { timers.delete(fn) } }
    }
  }
  const forever = (signal: AbortSignal): Promise<never> => abortable(new Promise(() => {}), signal)

  const ended = await withSignal([parent.signal, undefined], async signal => signal, { env, ms: 1 })
  t.deepEqual([ended.aborted, timers.size, getEventListeners(parent.signal, 'abort').length], [true, 0, 0])

  const late = withSignal([], forever, { env, ms: 1, after: start.signal, error: () => new Error('late') })
  t.equal(timers.size, 0, 'the time counts from the signal')
  start.abort()
  for (const fire of timers) fire()
  t.equal(await late.catch(error => error.message), 'late')

  const aborted = withSignal([parent.signal], forever)
  parent.abort('why')
  t.equal(await aborted.catch(error => error.cause), 'why')
})

test('an ErrorReporter passes an error on again only when it was cleared, or long absent', { timeout }, async (t) => {
  let now = 0
  const reported: number[] = []
  const errors = new ErrorReporter({ now: () => now }, () => { reported.push(now) })
  for (now of [0, 200_000, 400_000, 800_000, 800_001, 800_002]) {
    if (now === 800_002) errors.clear(new Error('away'))
    errors.report(new Error('away'))
    await null
  }
  t.deepEqual(reported, [0, 800_000, 800_002])
})
