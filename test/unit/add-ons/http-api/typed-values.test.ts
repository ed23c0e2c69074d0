import test from 'tape'
import { Random } from '../../../support/check/random.ts'
import { setAdminLimits, startTableApi } from '../../../support/table-api.ts'
import { hasDefaultSeeds, seedsOr } from '../../../support/seeds.ts'
import { scaled } from '../../../support/tier.ts'

const timeout = 120_000
const HOUR = 3_600_000
const DAY = 24 * HOUR
const START = Date.UTC(2026, 0, 30)
const iso = (time: number) => new Date(time).toISOString()
const timeForms: Array<(time: number) => string> = [
  iso,
  time => iso(time).replace('.000Z', 'Z'),
  time => iso(time).replace('Z', '000+00:00'),
  time => iso(time + 9 * HOUR).replace('.000Z', '+09:00'),
  time => iso(time - 5.5 * HOUR).replace('.000Z', '-0530'),
  time => iso(time).replace('T', ' ').replace('.000Z', 'Z')
]

/** A text, and the first and last value that it stands for. */
type Typed = readonly [text: string, first: number, last: number]

function typedTime (random: Random): Typed {
  const day = START + random.integer(0, 3) * DAY
  const time = day + random.integer(0, 7) * 3 * HOUR
  return random.pick<Typed>([
    [iso(day).slice(0, 10), day, day + DAY - 1], [iso(day).slice(0, 10), day, day + DAY - 1],
    ['2026-01', Date.UTC(2026, 0), Date.UTC(2026, 1) - 1],
    [random.pick(timeForms)(time), time, time], [iso(time).slice(0, 16).replace('T', ' '), time, time]
  ])
}

function typedNumber (random: Random): Typed {
  const number = random.integer(-4, 4) * 500
  const signed = (digits: string) => (number < 0 ? random.pick(['-', '\u2212']) : random.pick(['', '+'])) + digits
  const size = Math.abs(number)
  return [random.pick([String(number), signed(`0${size}`), signed(`${size}.`), ` ${number} `, number.toLocaleString('en')]), number, number]
}

test('a typed bound finds what it means, or is refused, or warns of a row', { timeout }, async (t) => {
  const { call, create } = await startTableApi(t)
  const seen = { right: 0, warned: 0, refused: 0 }
  const faults = []
  for (const seed of seedsOr(0, 10 + scaled(60) - 1)) {
    const random = new Random(seed)
    const kind = (['times', 'milliseconds', 'numbers', 'untidy times', 'untidy numbers'] as const)[seed % 5]!
    const isTime = !kind.endsWith('numbers')
    const meant = Array.from({ length: 12 }, () => isTime ? START + random.integer(0, 31) * 3 * HOUR : random.integer(-4, 4) * 500)
    const rows = meant.map((value, id) => {
      const isOdd = kind.startsWith('untidy') && random.next() < 0.2
      const odd = isTime ? random.pick([...timeForms, Number])(value) : String(value)
      return { id, group: 'g', at: isOdd ? odd : kind.endsWith('times') ? iso(value) : value }
    })
    const type = kind === 'times' ? { type: 'string', format: 'date-time' } : { type: 'integer' }
    const description = !kind.startsWith('untidy') && random.next() < 0.4 ? { properties: { at: type } } : undefined
    const isKey = random.next() < 0.3
    const unique = rows.filter(({ at }, i) => !isKey || rows.findIndex(row => row.at === at) === i)
    const byAt = random.pick([['group', 'at'], { fields: ['group', { path: 'at', lower: true }] }])
    await create(`t${seed}`, isKey ? { key: ['group', 'at'] } : { indexes: { byAt } }, unique, description)

    for (let i = 0; i < 12; i++) {
      const name = random.pick(['gt', 'gte', 'lt', 'lte', 'eq'] as const)
      const [typed, first, last] = (isTime ? typedTime : typedNumber)(random)
      if (name === 'eq' && (typed === '2026-01' || kind === 'untidy numbers')) continue
      const holds = (x: number) => ({ gt: x > last, gte: x >= first, lt: x < first, lte: x <= last, eq: x >= first && x <= last })[name]
      const bounds = name === 'eq' ? { eq: ['g', { typed }] } : { eq: ['g'], [name]: { typed } }
      const reply = await call('find', { table: `t${seed}`, index: isKey ? 'primary' : 'byAt', ...bounds })
      const ids = reply.rows?.map(({ row }: any) => row.id).sort().join()
      const isRight = ids === unique.map(({ id }) => id).filter(id => holds(meant[id]!)).sort().join()
      const isRefused = reply.status === 400 && (reply.choices !== undefined || (typed.includes(',') && /separators/.test(reply.message)))
      const isChange = ({ message }: any) => message.includes('A comparison as text')
      const others = reply.warnings?.filter((warning: any) => !isChange(warning)) ?? []
      if (kind === 'times' && name !== 'eq') {
        // The text is compared in lower case if the index has that.
        const fold = (text: string) => isKey || Array.isArray(byAt) ? text : text.toLowerCase()
        const held = (at: string, text: string) => ({ gt: at > text, gte: at >= text, lt: at < text, lte: at <= text })[name]
        const differs = unique.some(({ id, at }) => held(fold(at as string), fold(typed)) !== holds(meant[id]!))
        if (differs !== (reply.warnings?.some(isChange) ?? false)) faults.push({ seed, name, typed, differs })
      }
      if (kind === 'milliseconds' && !reply.readAs?.includes(String(name === 'gt' || name === 'lte' ? last : first))) {
        faults.push({ seed, name, typed, readAs: reply.readAs })
      }
      const isWarned = others.some(({ key, message }: any) => Array.isArray(key) && /the row /.test(message))
      const isGood = kind.startsWith('untidy') ? isRight || isWarned || isRefused : (isRight && others.length === 0) || isRefused
      if (!isGood) faults.push({ seed, kind, name, typed, reply: JSON.stringify(reply) })
      seen[isRefused ? 'refused' : isWarned ? 'warned' : 'right']++
    }
  }
  t.deepEqual(faults.slice(0, 3), [])
  if (hasDefaultSeeds) t.ok(Object.values(seen).every(count => count > 0), JSON.stringify(seen))
})

test('a bound that may be misread says why', { timeout }, async (t) => {
  const { call, create } = await startTableApi(t)
  const rows = [1, 2, 3].map(id => ({ id, at: iso(START + id * HOUR), seconds: START / 1000, code: String(8 + id), big: 2 ** 60, mixed: id === 2 ? START / 1000 : START }))
  const indexes = Object.fromEntries(['at', 'seconds', 'code', 'big', 'mixed'].map(field => [field, [field, 'id']]))
  await create('rows', { indexes }, rows)
  const said = async (index: string, query: object) => {
    const { message, warnings = [] } = await call('find', { table: 'rows', index, ...query })
    return [message, ...warnings.map(({ message }: any) => message)].join('')
  }
  for (const [index, query, wanted] of [
    ['at', { lte: { typed: '31/01/2026' } }, /'at' has dates, as in the row \d, but '31\/01\/2026' was compared as text/],
    ['at', { lte: '2026-01-30' }, /the row 1 is on the wrong side/],
    ['at', { gte: '2026-01-30T01:00:00Z' }, /the row 1 is on the wrong side/],
    ['at', { gte: iso(START) }, /^$/],
    ['at', { lte: { typed: '2026-01-30::string' } }, /^$/],
    ['at', { gte: 5 }, /The bound is a number, but 'at' is text in the row 3/],
    ['at', { eq: [{ typed: '2026-01-30' }, 1] }, /the day 2026-01-30 equals none of them/],
    ['seconds', { lt: { typed: '2026-02-01' } }, /no times in milliseconds/],
    ['seconds', { lt: { typed: '2026-02-30' } }, /'2026-02-30' is not a number/],
    ['mixed', { lt: { typed: '2026-02-01' } }, /may have seconds in the row 2/],
    ['code', { lte: { typed: '10' } }, /digits as text, as in the row 1/],
    ['big', { eq: [{ typed: '1152921504606846977' }] }, /beyond 2\^53.*the row 1/]
  ] as const) t.match(await said(index, query), wanted)
  setAdminLimits(t, { typedTimeEntries: 2 })
  t.match(await said('at', { gte: { typed: '2026-01-30' } }), /Only the 2 times on each side.*the row 3/)
})

test('rows says how it has read a query, and warns of a date for a field without dates', { timeout }, async (t) => {
  const { create, run, node } = await startTableApi(t)
  const rows = [0, 1].map(id => ({ id, tenant: 'acme', at: iso(START + id * DAY + HOUR), ms: START, day: '2026-01-30', code: ['2026-01-30/a', 'x'][id] }))
  await create('rows', { indexes: { at: ['tenant', 'at'], ms: ['ms'], day: ['day'], code: ['code'], tenant: ['tenant'] } }, rows)
  const noDates = /^Warning: A date was compared with 'tenant'.*'acme' in the row 1.*give a value for 'tenant' first\.\n(No row matches\n)?$/
  for (const [words, wanted] of [
    ['--index at --gte 2026-01-01 --lte 2026-01-31', noDates],
    ['--index at --eq 2026-01-31', noDates],
    ['--index at --eq 2026-01 --eq x', noDates],
    ['--index at --prefix 2026-01', noDates],
    ['--index tenant --gte 2026-01-01', /Choose an index/],
    ['--index at --eq acme --gt 2026-01-31', /^The query was read as 'tenant' = 'acme' and 'at' > '2026-01-31~' \(the end of that day, 2026-01-31T23:59:59.999Z\)\.\nWarning: .* leaves out the row 1\. A comparison as text would include it/],
    ['--index at --eq acme --lte 2026-01-31', /includes the row 1\. A comparison as text would leave it out/],
    ['--index at --eq acme --eq 2026-01-31', /^The query was read as .* 'at' >= '2026-01-31' and 'at' <= .*\n$/],
    ['--index ms --gte 2026-01-30', /^The query was read as 'ms' >= 1769731200000 \(2026-01-30T00:00:00.000Z\)\.\n$/],
    ['--eq 001', /^The query was read as 'id' = 1\.\n$/],
    ...['1', '--gte 1', '--index at --eq acme --lte 2026-02-01', '--index at --eq acme --gte 2026-01-31', '--index day --lte 2026-01-30', '--index code --gte 2026-01-01']
      .map(words => [words, /^$/] as const)
  ] as const) {
    const { code, stdout, stderr } = await run(`rows ${node} rows ${words} --json`)
    t.match(stderr, wanted, words)
    t.deepEqual([code, /read as|Warning/.test(stdout)], [0, false])
  }
  await create('described', {}, [{ id: 1 }], { properties: { id: { type: 'integer' } } })
  t.equal((await run(`rows ${node} described 001`)).stderr, "The query was read as 'id' = 1.\n")
})

test('a time is found as the application has stored it', { timeout }, async (t) => {
  const { call, create } = await startTableApi(t)
  const description = { properties: { at: { type: 'string', format: 'date-time' } } }
  for (const [i, form] of timeForms.entries()) {
    for (const isDescribed of [true, false]) {
      const table = `t${i}${isDescribed}`
      const rows = [1, 2, 3].map(id => ({ id, at: (id === 2 ? form : iso)(START + id * DAY) }))
      await create(table, { indexes: { byAt: ['at'] } }, rows, isDescribed ? description : undefined)
      const at = { typed: rows[1]!.at }
      const expected: Array<[object, number[]]> = [[{ eq: [at] }, [2]]]
      if (at.typed.includes('T00:00:00')) expected.push([{ lt: at }, [1]], [{ lte: at }, [1, 2]], [{ gt: at }, [3]], [{ gte: at }, [2, 3]])
      for (const [query, ids] of expected) {
        const reply = await call('find', { table, index: 'byAt', ...query })
        t.deepEqual([reply.rows.map(({ row }: any) => row.id), reply.warnings], [ids, undefined], `${table} ${JSON.stringify(query)}`)
      }
    }
  }
})

test('an edit changes no digit of another field, and a typed text gets the type of its field', { timeout }, async (t) => {
  const { db, replicator, call, create, write } = await startTableApi(t)
  const literals = ['1234567890123456789', '1234567890123456788', '-9007199254740993', '1234567.123456789012345678', '19.90', '1.0', '-0', '1E3', '1e999', '1e-999', '17', '"\\"1.0"']
  const edits = [
    ['zip', '10115', '"10115"'], ['zip', '01067', '"01067"'], ['zip', '12345678901234567890', '"12345678901234567890"'], ['zip', 'null', 'null'],
    ['count', '-1', '-1'], ['count', '+5', '5'], ['count', '007', '7'], ['count', '.5', '0.5'], ['count', '1,000', /separators/], ['count', '12,5', /point/],
    ['count', '12345678901234567890', /too large/], ['ms', '2026-01-30T01:00+01:00', String(START)], ['ms', '2026-01-30', /its zone/]
  ] as const
  const rows = await create('rows', { indexes: { byZip: ['zip'] } }, [{ id: 0, zip: '80331', count: 1, ms: START }])
  for (let id = 1; id <= edits.length + scaled(140); id++) {
    const random = new Random(id)
    const value = (depth: number): string => {
      const inner = () => Array.from({ length: random.integer(0, 3) }, () => value(depth + 1))
      const kind = depth > 2 ? 0 : random.integer(0, 3)
      return kind < 2 ? random.pick(literals) : kind === 2 ? `[${inner()}]` : `{${inner().map((text, i) => `"${['a', '__proto__', 'c'][i]}":${text}`)}}`
    }
    const stored = `{"id":${id},"a":${value(0)},"b":${value(0)}}`
    const key = `!rows!${rows.keyOf(id)}`
    await db.put(key, stored, { ttlMs: HOUR } as object)
    const [field, text, wanted] = edits[id % edits.length]!
    const { row, version, exactJson } = await call('row', { table: 'rows', key: id })
    t.equal(exactJson, /\d{16}|e-?999/.test(stored) ? stored : undefined)
    const reply = await write({ type: 'put', table: 'rows', row, typed: [{ path: [field], text }], ifVersion: version, keepTtl: true })
    if (typeof wanted === 'string') {
      t.equal(await db.get(key), `${stored.slice(0, -1)},"${field}":${wanted}}`, reply.message)
      t.equal(reply.results[0].version, (await call('row', { table: 'rows', key: id })).version)
    } else t.ok(wanted.test(reply.message) && await db.get(key) === stored, reply.message)
    t.ok(await replicator.timeLeft(key))
  }
  t.deepEqual((await rows.check()).stale, 0)

  // These two ids are the same double.
  await db.put(`!rows!${rows.keyOf(0)}`, `{"id":0,"list":[{"n":1,"of":${literals[0]}},{"n":2,"of":${literals[1]}}]}`)
  const { row, version } = await call('row', { table: 'rows', key: 0 })
  const [first, second] = row.list
  const edit = (changed: object, dryRun = false) => call('write', { dryRun, operations: [{ type: 'put', table: 'rows', row: { id: 0, ...changed }, ifVersion: version }] })
  for (const moved of [{ list: [second, first] }, { list: [second] }, { renamed: row.list }]) t.match((await edit(moved)).message, /would round/)
  t.match((await edit({}, true)).results[0].warnings[0].message, /1234567890123456789 with other digits/)
  await edit({ list: [first, { ...second, n: 3 }] })
  t.equal(await db.get(`!rows!${rows.keyOf(0)}`), `{"id":0,"list":[{"n":1,"of":${literals[0]}},{"n":3,"of":${literals[1]}}]}`)
})

test('a write warns of a type or a form of time that other rows do not have', { timeout }, async (t) => {
  const { create, write } = await startTableApi(t)
  const rows = await create('rows', { indexes: { byStart: ['start'] } }, [{ id: 1, start: iso(START), zip: '1' }, { id: 2, zip: 2 }])
  const insert = async (row: object, ...typed: object[]) => (await write({ type: 'insert', table: 'rows', row, typed })).results[0].warnings
  const [{ key, message }] = await insert({ id: 3, start: '2027-04-06T09:00:00+02:00' })
  t.deepEqual([key, (await rows.get(3)).start], [[1], '2027-04-06T09:00:00+02:00'])
  t.match(message, /Write it like 2027-04-06T07:00:00.000Z/)
  t.equal(await insert({ id: 4, start: iso(START) }), undefined)
  t.match((await insert({ id: 5 }, { path: ['zip'], text: '5' }))[0].message, /stored as a number, but it is text in the row 1/)
  t.match((await insert({ id: 6 }, { path: ['new'], text: '5' }))[0].message, /stored as a number. None of/)
})
