import test from 'tape'
import { Semaphore } from '../../../lib/base/semaphore.ts'

test('permits go to the callers in order, and one that stops waiting frees none', { timeout: 30_000 }, async (t) => {
  const semaphore = new Semaphore(2)
  let granted = ''
  const release = new Map([...'abcde'].map(name => [name, semaphore.acquire(() => { granted += name })]))
  for (const [name, expected] of [['c', 'ab'], ['b', 'abd'], ['a', 'abde']] as const) {
    release.get(name)?.()
    t.equal(granted, expected, `after ${name} has left`)
  }
})
