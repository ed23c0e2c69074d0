import test from 'tape'
import type { Header, Remainder } from '../../../../lib/add-ons/exchange/model/delta.ts'
import { EMPTY } from '../../../../lib/add-ons/exchange/model/vector.ts'
import { has, Rig } from './stream-rig.ts'

test('a delta continues an interrupted one only if its sender says so', { timeout: 30_000 }, async (t) => {
  const remainder: Remainder = { id: '0123456789abcdef', end: 1, needs: EMPTY, since: EMPTY, isFull: false, rest: null }
  for (const canContinue of [true, false]) {
    const rig = new Rig()
    const [sender, receiver] = [rig.add('a'), rig.add('b', { dials: ['a'] })]
    const continued: Array<string | undefined> = []
    const receive = receiver.replica.receive.bind(receiver.replica)
    Object.assign(sender.replica, { exportRemainder: async () => canContinue ? await sender.replica.export(EMPTY) : null })
    Object.assign(receiver.replica, {
      hasInterrupted: true,
      remainder: async () => remainder,
      receive (header: Header, bytes: Uint8Array, continues?: Remainder) {
        continued.push(continues?.id)
        return receive(header, bytes)
      }
    })
    sender.replica.write()
    t.ok(await rig.until(() => has(receiver, sender)))
    t.deepEqual(continued, [canContinue ? remainder.id : undefined])
  }
})
