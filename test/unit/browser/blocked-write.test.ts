import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'tape'
import { Duplex } from '../../../lib/browser/duplex.ts'

test('a stream closes although only its destruction ends the write in flight', { timeout: 30_000 }, async (t) => {
  const blocked: Array<() => void> = []
  class Blocking extends (Duplex as new () => Pick<Duplex, 'write' | 'destroy' | 'closed'>) {
    _read (): void {}
    _write (_chunk: unknown, _encoding: string, callback: () => void): void { blocked.push(callback) }
    _destroy (_error: unknown, callback: () => void): void { for (const end of [...blocked, callback]) end() }
  }
  const stream = new Blocking()
  stream.write('text')
  await nextTurn()
  stream.destroy()
  await nextTurn()
  t.deepEqual([blocked.length, stream.closed], [1, true])
})
