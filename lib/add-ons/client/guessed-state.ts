import { toBytes } from '../../database/formats.ts'
import type { ArgsOf, CallName, ResultOf } from '../../wire/client-messages.ts'
import { STEP_KEYS } from '../../wire/client-messages.ts'
import type { HeldState, ReadConnection, StateRead } from './state.ts'

/** The value of the option `GUESS`. */
export type Guess = ReadonlyArray<string | undefined>

/** The state of a run for which no node holds a transaction. It answers one `get`, with the caller's guess. */
export class GuessedState implements HeldState, ReadConnection {
  readonly isOpen = true
  /** What the function was told, for the node to verify. Null if it has read more: then the run does not count. */
  expected: ArgsOf<'writeIf'>['expected'] | null = []
  readonly #guess: Guess

  constructor (guess: Guess) {
    this.#guess = guess
  }

  read<Result> (read: StateRead<Result>): Promise<Result> { return read(this, 0, Infinity) }

  async call<Name extends CallName> (name: Name, args: ArgsOf<Name>): Promise<ResultOf<Name>> {
    const keys = name === 'get' && this.expected?.length === 0 ? (args as ArgsOf<'get'>).keys : null
    if (keys === null || keys.length > STEP_KEYS) {
      this.expected = null
      throw new Error('This read has no guess, so the function will run again')
    }
    const values = keys.map((_, i) => this.#guess[i] === undefined ? undefined : toBytes(this.#guess[i]))
    this.expected = keys.map((key, i) => ({ key, value: values[i] }))
    return values as ResultOf<Name>
  }

  nextId (): number { return 0 }
  hold (): void {}
  release (): void {}
  ref (): void {}
  unref (): void {}
}
