/** Application writes made through the exchange. Each is written and versioned in one step. */
import { compareBytes } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { StepDraft } from './draft.ts'
import type { Scope } from './scope.ts'

/** Runs in a step, possibly several times. Must not throw after changing the draft. */
export type Edit<Result> = (draft: StepDraft) => Promise<Result>

interface Performer {
  perform<Result> (task: Edit<Result | null>): Promise<Result>
}

interface Queued {
  readonly edit: Edit<unknown>
  readonly resolve: (result: any) => void
  readonly reject: (error: unknown) => void
}

const STEP_EDITS_MAX = 256

/** Runs edits in call order, batching queued edits into one step. */
export class EditQueue {
  readonly #site: Performer
  readonly #queued: Queued[] = []
  /** Resolves when the edits so far have settled. */
  drained: Promise<void> = Promise.resolve()

  constructor (site: Performer) {
    this.#site = site
  }

  add<Result> (edit: Edit<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (this.#queued.push({ edit, resolve, reject }) === 1) this.drained = this.#drain()
    })
  }

  async #drain (): Promise<void> {
    while (this.#queued.length > 0) {
      const batch = this.#queued.slice(0, STEP_EDITS_MAX)
      const outcomes = await this.#site.perform(async draft => {
        const outcomes: Array<PromiseSettledResult<unknown>> = []
        for (const { edit } of batch) {
          if (!draft.isSmall) break
          outcomes.push(...await Promise.allSettled([edit(draft)]))
        }
        return outcomes.length === 0 ? null : outcomes
      }).catch((reason: unknown) => batch.map((): PromiseRejectedResult => ({ status: 'rejected', reason })))
      for (const outcome of outcomes) {
        const { resolve, reject } = this.#queued.shift() as Queued
        if (outcome.status === 'fulfilled') resolve(outcome.value)
        else reject(outcome.reason)
      }
    }
  }
}

/** Throws if the key is outside the exchange's range, or a size limit is exceeded. */
export function assertWritable ({ range, keyBytesMax, valueBytesMax }: Scope, key: Uint8Array, valueBytes = 0): void {
  if (compareBytes(key, range[0]) < 0 || compareBytes(key, range[1]) >= 0) {
    throw new RangeError('The key is outside of the range of the exchange')
  }
  if (key.length <= keyBytesMax && valueBytes <= valueBytesMax) return
  const message = key.length > keyBytesMax
    ? `A key of ${key.length} bytes exceeds the limit of ${keyBytesMax}`
    : `A value of ${valueBytes} bytes exceeds the limit of ${valueBytesMax}`
  throw new ReplicatorError(codes.tooLarge, message, { outcome: 'aborted' })
}
