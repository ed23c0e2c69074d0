import { lutimesSync, readdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { sharedMemoryTickets, TICKETS_MAX } from '../../../../lib/store/shared-memory-tickets.ts'
import { tempDirectory } from '../../../support/toolkit.ts'

const skip = process.platform !== 'linux'

test('only the newest tickets are kept, and other links stay', { timeout: 60_000, skip }, async t => {
  const store = await tempDirectory(t)
  const abandoned = Array.from({ length: TICKETS_MAX + 1 }, (_, i) => `quorum-level-${String(i).padStart(32, '0')}`)
  for (const [seconds, name] of ['quorum-level-other', ...abandoned].entries()) {
    symlinkSync('text', join(store, name))
    lutimesSync(join(store, name), seconds, seconds)
  }
  const tickets = sharedMemoryTickets('/data', store)!
  await tickets.issue('default', 'writer')
  t.same([await tickets.redeem('default'), await tickets.redeem('default')], ['writer', null])
  t.same(readdirSync(store).sort(), [...abandoned.slice(2), 'quorum-level-other'])
})
