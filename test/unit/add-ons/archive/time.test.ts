import * as fc from 'fast-check'
import test from 'tape'
import { readTime } from '../../../../lib/add-ons/archive/time.ts'

const timeout = 30_000
const now = new Date('2026-12-25T12:00:00Z')

function inZone (zone: string, fn: () => void): void {
  const before = process.env.TZ
  process.env.TZ = zone
  try {
    fn()
  } finally {
    if (before === undefined) delete process.env.TZ
    else process.env.TZ = before
  }
}

function read (text: string): string | null {
  try {
    return readTime(text, now)?.toISOString() ?? null
  } catch (error) {
    const { code, message } = error as Error & { code: string }
    return `${code} ${message}`
  }
}

test('readTime() reads what people and programs write', { timeout }, async (t) => {
  inZone('Europe/Berlin', () => {
    for (const text of [
      '2026-12-25T02:14:52Z', '2026-12-25T03:14:52+01:00', '2026-12-25T03:14:52,000000000+01:00', '20261225T021452Z',
      '2026-12-25 03:14:52 +0100', '2026-12-25 03:14:52+01', '2026-12-25 03:14:52', ' 2026/12/25  3:14:52\r\n',
      '2026-12-25 03:14:52.000 +0100 CET', '2026-12-24 21:14:52 \u22120500', '2026-12-25 02:14:52 UTC',
      'Fri Dec 25 02:14:52 UTC 2026', 'Fri Dec 25 03:14:52 CET 2026', 'Fri Dec 25 05:14:52 +03 2026',
      'Thu Dec 24 09:14:52 PM EST 2026', 'Fri 25 Dec 2026 12:14:52 AM -02', 'Fri 25 Dec 02:14:52 GMT 2026',
      'Fri, 25 Dec 2026 07:44:52 +0530', 'Fri Dec 25 03:14:52 2026 +0100', 'December 25th, 2026 at 3:14:52\u202fAM',
      'Fri Dec 25 2026 03:14:52 GMT+0100 (Central European Standard Time)', '[25/Dec/2026:03:14:52 +0100]',
      '@1798164892', '9 hours, 45 minutes and 8 seconds ago', '9h45m8s ago'
    ]) t.equal(read(text), '2026-12-25T02:14:52.000Z', text)
    t.equal(read('10 minutes ago'), '2026-12-25T11:50:00.000Z')
    t.equal(read('An hour ago'), '2026-12-25T11:00:00.000Z')
    t.equal(read('1.5 days ago'), '2026-12-24T00:00:00.000Z')
    t.equal(read('now'), now.toISOString())
  })
  inZone('Asia/Shanghai', () => { t.equal(read('Fri Dec 25 10:14:52 CST 2026'), '2026-12-25T02:14:52.000Z') })
  inZone('America/Chicago', () => { t.equal(read('Thu Dec 24 20:14:52 CST 2026'), '2026-12-25T02:14:52.000Z') })
})

test('readTime() refuses ambiguous and impossible times, with the cause and the accepted forms', { timeout }, async (t) => {
  inZone('Europe/Berlin', () => {
    for (const [text, cause] of Object.entries({
      '01/02/2026': 'day and month',
      '1.2.26 03:14': 'day and month',
      '03:14': 'one year',
      'Dec 25 03:14:52': 'one year',
      yesterday: 'depends on the day',
      '10 minutes': "needs 'ago'",
      '2 months ago': 'days or weeks',
      '99999999999 weeks ago': 'out of range',
      '2026-02-30': 'no such day',
      '2026-13-01T00:00Z': 'no such day',
      '2026-12-25 25:00': 'no such time',
      '2026-12-25 13:00 PM': 'no such time',
      '2026-12-25T03': 'time of day',
      '2026-12-25 03:14 +0100 +0200': 'repeated',
      'Mon Dec 25 03:14:52 UTC 2026': 'weekday',
      'Fri Dec 25 03:14:52 CST 2026': 'several zones',
      'Fr 25. Dez 03:14:52 CET 2026': 'English',
      '2026-03-29 02:30': 'skip',
      '2026-10-25 02:30': 'twice'
    })) t.match(read(text) ?? '', new RegExp(`^LEVEL_INVALID_TIME .*${cause}.*10 minutes ago`), text)
  })
})

test('a local time follows each form of TZ that Date follows', { timeout }, async (t) => {
  for (const zone of ['Asia/Tokyo', ':Asia/Tokyo', 'JST-9']) {
    inZone(zone, () => { t.equal(read('2026-12-25 09:00'), '2026-12-25T00:00:00.000Z', zone) })
  }
  inZone('', () => { t.equal(read('2026-12-25 09:00'), '2026-12-25T09:00:00.000Z', 'an empty TZ') })
})

test('readTime() leaves names and positions alone', { timeout }, async (t) => {
  for (const text of [
    '', '1234', 'before-migration', 'v1.2.3', '1.2.3', 'release 5', 'may', 'deploy 14:30', '2026-12-25-import',
    '2026-12-25 import', 'constructor'
  ]) t.equal(read(text), null, text)
})

test('after an ISO date, readTime() agrees with Date.parse()', { timeout }, async (t) => {
  const texts = fc.tuple(
    fc.date({ min: new Date('2020-01-01'), max: new Date('2040-01-01'), noInvalidDate: true }),
    fc.constantFrom(10, 16, 19, 21, 23),
    fc.constantFrom('T', ' ', ', '),
    fc.constantFrom('', 'Z', '+01:00', '-0330', ' +0100', ' +01', ' GMT+2', ' UTC', ' CST', ' PDT', ' PM', ' am EST')
  ).map(([date, length, between, zone]) => date.toISOString().slice(0, length).replace('T', between) + zone)
  const samples = await fc.sample(texts, { seed: 1, numRuns: 2000 })
  for (const zone of ['UTC', 'Asia/Kolkata']) {
    inZone(zone, () => {
      const parsed = samples.filter(text => !Number.isNaN(Date.parse(text)) && (text.includes(':') || text.length <= 11))
      t.ok(parsed.length > 500)
      t.deepEqual(parsed.filter(text => read(text) !== new Date(text).toISOString()).slice(0, 5), [], zone)
    })
  }
})
