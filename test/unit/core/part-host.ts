import type { Host } from '../../../lib/core/model/host.ts'
import type { Effect } from '../../../lib/core/model/effects.ts'
import type { Message } from '../../../lib/core/model/messages.ts'

/** Node a, as a single part of its core sees it. A test adds what that part is to find. */
export class PartHost implements Host {
  readonly self: string = 'a'
  readonly start = 1
  now = 0
  wall = 0
  awake = 0
  send (_to: string, _message: Message): void {}
  emit (_effect: Effect): void {}
  persist (): void { throw new Error('nothing is persisted') }
}

/** The parts that another one depends on: `player` plays all of them but the `others`. */
export function playedBy<Parts extends object> (player: object, others: object = {}): Parts {
  return new Proxy(others, { get: (_, name) => Reflect.get(others, name) ?? player }) as Parts
}
