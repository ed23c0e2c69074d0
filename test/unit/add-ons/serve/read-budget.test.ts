import test from 'tape'
import { ReadAccount, ReadBudget } from '../../../../lib/add-ons/serve/read-budget.ts'

/** An event loop whose time passes only by `work()`, and by 1 ms for each turn. */
function fakeLoop () {
  let now = 0
  const turns: Array<() => void> = []
  const timers = new Set<{ at: number, fn: () => void }>()
  return {
    now: () => now,
    nextTurn (fn: () => void) { turns.push(fn) },
    setTimer (fn: () => void, ms: number) {
      const timer = { at: now + ms, fn }
      timers.add(timer)
      return { cancel () { timers.delete(timer) } }
    },
    work (ms: number) { now += ms },
    async turn () {
      now++
      for (const fn of turns.splice(0)) fn()
      for (const timer of timers) if (timer.at <= now && timers.delete(timer)) timer.fn()
      await new Promise(resolve => setImmediate(resolve))
    }
  }
}

/** Runs 10 reads of one client, one at a time, whose answers take `answerMs` each. Counts the turns until the last. */
async function turnsDuring (answerMs: number) {
  const loop = fakeLoop()
  const budget = new ReadBudget(loop)
  const [greedy, modest] = [0, 1].map(() => new ReadAccount(budget, budget.groupOf({}))) as [ReadAccount, ReadAccount]
  const counts = { turns: 0, greedy: 0, modest: 0 }
  for (let i = 0; i < 10; i++) {
    void greedy.run(() => 30 * 2 ** 20, async () => {}).then(() => { counts.greedy++; loop.work(answerMs) })
  }
  for (; counts.greedy < 10; counts.turns++) {
    void modest.run(() => 100, async () => {}).then(() => counts.modest++)
    await loop.turn()
  }
  return counts
}

test('a client whose answers hold the event loop leaves many turns to the others', { timeout: 60_000 }, async t => {
  const slow = await turnsDuring(100)
  t.ok(slow.turns > 800, `${slow.turns} turns beside 10 answers of 100 ms`)
  t.ok(slow.modest >= slow.turns - 2, 'another client reads in each of them')
  const quick = await turnsDuring(5)
  t.ok(quick.turns <= 11, `quick answers follow each other at once: ${quick.turns} turns`)
})
