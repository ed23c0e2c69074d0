import test from 'tape'
import { requestWebLock } from '../../../../lib/base/page/web-lock.ts'
import { FakePage, FakeSite } from '../../../support/fake-site.ts'
import { defer } from '../../../support/toolkit.ts'

test('a holder keeps its lock for as long as it answers pings', { timeout: 30_000 }, async (t) => {
  const site = new FakeSite()
  const [holder, waiter] = [0, 1].map(() => new FakePage(site, 'lib/base/page/web-lock.ts')) as [FakePage, FakePage]
  for (const { db } of [holder, waiter]) defer(t, () => db.close())
  // This process acts as the waiting page, because planted bugs do not reach a page's own bundle.
  for (const name of ['navigator', 'BroadcastChannel', 'setInterval', 'clearInterval']) {
    const before = Object.getOwnPropertyDescriptor(globalThis, name)
    Object.defineProperty(globalThis, name, { value: waiter.globals[name], configurable: true })
    defer(t, () => before ? Object.defineProperty(globalThis, name, before) : Reflect.deleteProperty(globalThis, name))
  }
  const never = new Promise(() => {})
  const lock = { held: new AbortController().signal, released: never, unfenced: never, onLost () {} }
  await holder.exports.requestWebLock('store', lock)
  let isGranted = false
  void requestWebLock('store', lock as never).then(() => { isGranted = true })
  await site.pass(20)
  t.notOk(isGranted, 'while the holder runs')
  holder.suspend('stopped')
  await site.pass(20)
  t.ok(isGranted, 'once it has stopped')
})
