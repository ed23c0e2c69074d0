/** Stores the folder transport's upload spool in the site's database. */
import type { SpoolRecords } from './delta-transport.ts'
import { NUMBER_MAX } from './model/records.ts'
import type { Scope } from './scope.ts'
import type { Site } from './site.ts'

/** Small, because deleting a record first reads its roughly 1 MiB. */
const DELETED_PER_STEP = 8

export function spoolRecordsOf (site: Site, { keys }: Scope): SpoolRecords {
  return {
    async get (number) {
      for (;;) {
        const found = await site.steps.read(snapshot => snapshot.getMany([keys.spooled(number)]))
        if (found !== null) return found[0]
      }
    },
    async put (number, bytes) {
      await site.perform(async draft => {
        if (!draft.take(bytes.length)) return null
        draft.store(keys.spooled(number), bytes)
        return true
      })
    },
    async clear () {
      const range = [keys.spooled(0), keys.spooled(NUMBER_MAX)] as const
      for (let isDone = false; !isDone;) {
        isDone = await site.perform(async draft => {
          const { entries, isEnd } = await draft.snapshot.entries(range, DELETED_PER_STEP)
          for (const [record] of entries) draft.store(record, null)
          return isEnd
        })
      }
    }
  }
}
