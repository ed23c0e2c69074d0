import { readFileSync } from 'node:fs'
import test from 'tape'
import * as constants from '../../lib/core/model/constants.ts'

const timeout = 30_000

/** Where the specification has each number: in place of `$`. */
const places: Record<keyof typeof constants, string> = {
  LEASE_MS: 'a lease lasts **$ ms**',
  CLOCK_RATE_BOUND: 'clocks run at most **$ %** faster or slower',
  MEMBERS_MAX: '| members, ids in a list, addresses | $ |',
  ALL_OTHERS: 'A *minConsensus* of $ means all other holders',
  ORIGINS_MAX: 'At most $ origins that are members, and $ that are observers',
  REJECTED_RUNS_MAX: 'the last $ of each origin',
  REJECTED_NUMBERS: 'all among its last $ numbers',
  KEYS_MAX: 'The table has the last $ keys',
  LINES_MAX: 'list ($) of: varint first position, 8 bytes history id',
  NUMBERS_AHEAD_MAX: 'a write number more than $ above that origin',
  EPOCHS_AHEAD_MAX: 'no epoch that is more than $ above'
}

test('the specification has each constant of the protocol', { timeout }, async (t) => {
  const text = ['protocol', 'wire'].map((page) => readFileSync(`spec/${page}.md`, 'utf8')).join('\n')
  for (const [name, value] of Object.entries(constants)) {
    const number = name === 'CLOCK_RATE_BOUND' ? `${value * 100}` : value.toLocaleString('en')
    const place = places[name as keyof typeof constants]
    t.ok(text.includes(place.replaceAll('$', number)), `${name}: ${place.replaceAll('$', number)}`)
  }
})
