import type { SubmittedWrite } from '../core/model/messages.ts'
import type { View } from '../core/model/view.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { WRITE_BYTES_LIMIT } from '../config/limits.ts'
import type { RestoredRecords } from '../store/files.ts'
import { foundingData } from '../store/founding-data.ts'
import { storeError } from '../store/store-error.ts'
import type { Store } from '../store/store.ts'
import { encodeOperations } from '../wire/operations.ts'
import type { Requests } from './requests.ts'

type Submit = (write: SubmittedWrite) => Promise<unknown>

interface SeederHost {
  readonly requests: Requests
  readonly stopping: boolean
  fail (error: ReplicatorError): void
}

/** Writes a founder's pre-existing data into the log, for the founders that are empty. */
export class Seeder {
  readonly #host: SeederHost
  readonly #store: Store
  #ended: Promise<void> | null = null

  constructor (host: SeederHost, store: Store) {
    this.#host = host
    this.#store = store
  }

  /** Starts seeding. Idempotent. */
  begin (view: View, restored?: RestoredRecords): void { this.#ended ??= this.#seed(view, restored) }

  /** Resolves when seeding has ended; null if it never began. */
  get ended (): Promise<void> | null { return this.#ended }

  async #seed (view: View, restored?: RestoredRecords): Promise<void> {
    const submit: Submit = write => this.#host.requests.submit(write, null)
    const error = await seed(
      async () => {
        // A sole founder need not log its data: later members get a snapshot transfer.
        if (view.members.length > 1) await submitData(this.#store, submit)
        const mark = { body: encodeOperations([]), kind: 'seeded' } as const
        await (restored?.seed(this.#store, view, submit, mark) ?? submit(mark))
      },
      () => this.#host.stopping
    )
    if (error !== null) this.#host.fail(error)
  }
}

/** Runs `submitAll`, and returns its error if that must fail the node. */
async function seed (submitAll: () => Promise<void>, isStopping: () => boolean): Promise<ReplicatorError | null> {
  try {
    await submitAll()
    return null
  } catch (error) {
    // These cases are harmless. Stopping: the next incarnation starts over. Withdrawn: an earlier one finished seeding.
    // Unknown outcome: this node received a snapshot that includes its seed data.
    if (
      isStopping() ||
      (error instanceof ReplicatorError && (error.code === codes.withdrawn || error.outcome === 'unknown'))
    ) { return null }
    return error instanceof ReplicatorError ? error : storeError('The data could not be read', error)
  }
}

async function submitData (store: Store, submit: Submit): Promise<void> {
  for await (const operations of foundingData(store)) {
    const body = encodeOperations(operations)
    if (body.length > WRITE_BYTES_LIMIT) {
      throw new ReplicatorError(
        codes.tooLarge,
        `This database has an entry of ${body.length} bytes, ` +
          `and at most ${WRITE_BYTES_LIMIT} can be replicated: delete it before this node founds a cluster`
      )
    }
    await submit({ body, kind: 'seed' })
  }
}
