/**
 * The monitor's data page: from the built package, from source, and from a bundled server. Only the first test runs in
 * Firefox and WebKit, too.
 */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import type { Page } from 'playwright-core'
import test from 'tape'
import type { Test } from 'tape'
import { z } from 'zod'
import { adminLimits } from '../../lib/add-ons/http-api/protocol.ts'
import { runActive } from '../../lib/add-ons/lock/index.ts'
import { monitor } from '../../lib/add-ons/monitor/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { Prompt } from '../cluster/run-prompt.ts'
import { fill, serve, startNode, TOKEN } from '../support/admin.ts'
import { builtPackage } from '../support/built-package.ts'
import { defer, errorCode, eventually, tempDirectory } from '../support/toolkit.ts'
import { engine, startEngine } from './engines.ts'
import { startBrowser } from './playwright.ts'

const timeout = 180_000
/** Where to put pictures of the page, as `docs/` has one. */
const { SCREENSHOTS } = process.env
const desktop = { width: 1280, height: 660 }

const LONG_TEXT = 'Please leave the parcel with the neighbour. '.repeat(9)
const BIG = '1234567890123456789'
const AMOUNT = '1234567.123456789012345678'

function inChromium (name: string, run: (t: Test) => Promise<void>) {
  if (engine === 'chromium') test(name, { timeout }, run)
}

async function newPage (t: Test) {
  const page = await (await startBrowser(t)).newPage()
  page.on('pageerror', error => { t.error(error) })
  page.on('console', message => { if (/Content Security|Trusted/.test(message.text())) t.fail(message.text()) })
  await page.setViewportSize(desktop)
  const field = (name: string) => page.getByLabel(name, { exact: true })
  const shows = (text: string | RegExp) => page.getByText(text).first().waitFor()
  const press = (name: string) => page.getByRole('button', { name, exact: true }).press('Enter')
  const follow = (name: string | RegExp) => page.getByRole('link', { name, exact: true }).first().press('Enter')
  const confirm = (name: string) => page.getByRole('dialog').getByRole('button', { name }).press('Enter')
  const enter = async (name: string, text: string) => {
    await field(name).fill(text)
    await page.keyboard.press('Enter')
  }
  const download = async (name: string) => {
    const [file] = await Promise.all([page.waitForEvent('download'), press(name)])
    return await readFile(await file.path(), 'utf8')
  }
  return { page, field, shows, press, follow, confirm, enter, download }
}

function smallTargets (page: Page) {
  return page.locator('a, button, input, select, textarea, summary').evaluateAll(targets => targets
    .filter(target => target.checkVisibility() && target.getBoundingClientRect().height < 44)
    .map(target => target.outerHTML.slice(0, 100)))
}

async function fitsScreens (t: Test, page: Page, name: string) {
  for (const [colorScheme, size] of [['dark', { width: 375, height: 740 }], ['light', desktop]] as const) {
    await page.emulateMedia({ colorScheme })
    await page.setViewportSize(size)
    t.equal(await page.evaluate(() => document.documentElement.scrollWidth), size.width, `${name} fits ${size.width} px`)
    if (size !== desktop) t.deepEqual(await smallTargets(page), [], `${name} has targets of 44 px`)
    if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, `data-${name}-${colorScheme}.png`) })
  }
}

test('a row shows all of a long text and all digits of a number, at a link without its last slash', { timeout }, async (t) => {
  const { replicator, node } = await startNode(t)
  const notes = table(replicator, 'notes', {})
  await notes.ready()
  await notes.rows.put('a', `{"text":"${LONG_TEXT}","user":${BIG}}`, { valueEncoding: 'utf8' })
  const tab = await (await startEngine(t)).open(`http://${node}/admin#table=notes&key=["a"]`, error => { t.error(error) })
  await tab.evaluate(`void Object.assign(document.querySelector('input'), { value: '${TOKEN}' }).form.requestSubmit()`)
  await tab.waitForFunction("document.querySelector('[aria-label=user]')?.value")
  const text = "document.querySelector('[aria-label=text]')"
  const hiddenHeight = () => tab.evaluate<number>(`${text}.scrollHeight - ${text}.clientHeight`)
  t.ok(await hiddenHeight() <= 1, 'the stored text is in sight')
  await tab.evaluate(`void Object.assign(${text}, { value: ${text}.value + '\\nmore\\n' }).dispatchEvent(new Event('input'))`)
  t.ok(await hiddenHeight() <= 1, 'so is a typed one')
  t.equal(await tab.evaluate("document.querySelector('[aria-label=user]').value"), BIG)
})

inChromium('a support case in the shop of the demo, on three processes, with the keyboard', async (t) => {
  const prompt = new Prompt(await tempDirectory(t), [], [process.execPath, join(builtPackage(), 'examples/cluster/main.js')])
  defer(t, () => prompt.end())
  for (const line of ['shop a', 'shop b', 'page c']) prompt.send(line)
  const url = (await prompt.line(/^shop b: /)).slice('shop b: '.length)
  const other = (await prompt.line(/^page c: /)).slice('page c: '.length)
  const token = (await readFile((await prompt.line(/the token in /)).split('the token in ')[1]!, 'utf8')).trim()
  const ask = async (route: string, body: object) => await (await fetch(`${other}admin/${route}?reply=json`, {
    method: 'POST', headers: { 'quorum-level-token': token }, body: JSON.stringify(body)
  })).json()
  const { nodes } = await (await fetch(`${other}status.json`)).json()
  t.equal(nodes.filter(({ self }: { self: unknown }) => self !== null).length, 3, 'the status page has details of each member')
  const stateOfJob = async () => (await ask('job', { queue: 'shipments', id: 'order-17' })).job.state
  await eventually(async () => await stateOfJob() === 'dead')

  const { page, field, shows, press, follow, confirm, enter, download } = await newPage(t)
  const requested: string[] = []
  page.on('request', request => { requested.push(request.url()) })
  await page.goto(url)
  await enter('Token', token)
  await follow('orders')
  await follow('Next page')
  await shows('First page')
  await follow('Next page')
  await shows('20 rows on this page')
  t.equal(JSON.parse(await download('Download JSON')).length, 120, 'a download has all pages')
  await field('id from').fill('9')
  await enter('id to', '11')
  await shows('3 rows on this page')
  await field('Search by').selectOption('byStatus')
  await enter('status', 'ref*')
  await shows('8 rows on this page')
  await enter('status', 'paid')
  await shows('7 rows on this page')
  await page.reload()
  await shows('7 rows on this page')
  await fitsScreens(t, page, 'table')

  await follow('17')
  await field('zip').fill('69002')
  await fitsScreens(t, page, 'row')
  await enter('customer', '4')
  await shows('not checked this change')
  t.deepEqual(await page.locator('dialog td').allTextContents(), ['customer', '3', '4', 'zip', '"6900"', '"69002"'])
  await fitsScreens(t, page, 'review')
  await page.keyboard.press('Tab')
  await page.keyboard.press('Enter')
  await shows('Saved.')

  await follow(/^shipments/)
  await shows('The carrier does not know the ZIP code 6900')
  await fitsScreens(t, page, 'queue')
  await press('Retry')
  await confirm('Retry')
  await shows('0 dead jobs')
  await eventually(async () => await stateOfJob() === 'done')
  const { row } = await ask('row', { table: 'orders', key: 17 })
  t.deepEqual([row.status, row.zip, row.customer], ['shipped', '69002', 4], 'another node has the shipped order')
  const { rows, missing, stale, duplicates, invalid } = await ask('check', { table: 'orders', repair: false })
  t.deepEqual([rows, missing, stale, duplicates, invalid], [120, 0, 0, [], []], 'check() is clean')
  t.deepEqual(requested.filter(one => !one.startsWith(url) || one.includes(token)), [], 'no other host, and no token in a URL')
  t.deepEqual(await page.context().cookies(), [])
  t.equal((await prompt.end(['check'])).code, 0, 'the replicas are identical, and the demo ends')
})

inChromium('odd data, mistakes, conflicts and a read-only token, behind a proxy with a prefix', async (t) => {
  const { replicator, logged } = await startNode(t)
  const notes = table(replicator, 'notes', { key: ['id'], indexes: { byCount: ['count'] } })
  const loose = table(replicator, 'loose', {})
  const mails = queue(replicator, 'mails')
  await Promise.all([notes.ready(), loose.ready()])
  const original = { id: 17, '<i>': '<b>Jörg</b>', lines: 'a\r\nb\rc', formula: '=1+1', count: 1 }
  await notes.putMany([original, { id: '17' }])
  await mails.add('<b>Hello</b>', { id: '<i>&#' })
  const reader = 'a-token-that-only-reads'
  const listener = monitor(replicator, { dataTokens: [{ token: TOKEN }, { token: reader, readOnly: true }] })
  let isDown = false
  const host = await serve(t, (request, response) => {
    if (isDown || !request.url!.startsWith('/ops/db')) response.writeHead(502).end('Bad gateway')
    else listener(Object.assign(request, { url: request.url!.slice('/ops/db'.length) || '/' }), response)
  })
  const { page, field, shows, press, follow, confirm, enter, download } = await newPage(t)
  await page.goto(`http://${host}/ops/db`)
  await follow('Browse data')
  await enter('Token', 'wrong')
  await shows('does not accept the token')
  await enter('Token', ` ${TOKEN} `)
  await follow('notes')
  await enter('id', '17')
  await follow('17::number')
  await shows('<b>Jörg</b>')
  t.equal(await download('Download CSV'), '\ufeffid,<i>,lines,formula,count\r\n17,<b>Jörg</b>,"a\r\nb\rc",\'=1+1,1\r\n')
  await shows(/Downloaded 1 row.*1 value was changed.*Download JSON/)

  await follow('17')
  for (const [text, answer] of [['1', 'No changes to save'], ['1,5', 'must be JSON'], ['1e999', 'too large'], ['"2"', 'from number to string']] as const) {
    await enter('count', text)
    await shows(answer)
  }
  await page.keyboard.press('Enter')
  await page.locator('dialog').waitFor({ state: 'detached' })
  t.deepEqual(await notes.get(17), original, 'a second Enter cancels')

  await enter('count', '2')
  await shows('schema has not checked')
  await notes.put({ ...original, count: 5 })
  await confirm('Save')
  await shows('Nothing was changed. Refresh')
  t.deepEqual([(await notes.get(17))?.count, await field('count').inputValue()], [5, '2'], 'a conflict loses neither side')
  await press('Refresh')
  await confirm('Discard')
  await eventually(async () => await field('count').inputValue() === '5')
  await enter('count', '6')
  await shows('schema has not checked')
  isDown = true
  await confirm('Save')
  await shows(/HTTP 502.*may have been made/)
  isDown = false
  // A browser sends a request again if its connection breaks before the reply.
  await page.route('**/write', async route => { await route.fetch().then(() => route.continue()) })
  await press('Review changes')
  await confirm('Save')
  await shows('Saved.')
  await page.unroute('**/write')
  t.deepEqual(await notes.get(17), { ...original, count: 6 }, 'the other fields are as they were')
  t.ok(logged.some(line => line.includes('notes')) && !logged.join().includes('Jörg'), 'it is logged without values')
  const addressOfRow = page.url()

  await follow('loose')
  await shows('No row matches')
  await press('Add row')
  await press('Edit as JSON')
  await field('JSON').fill('{ "a": [1] }')
  await enter('(key)', 'x/y &#')
  await confirm('Save')
  await shows('Saved.')
  t.deepEqual(await loose.get('x/y &#'), { a: [1] })
  await follow('loose')
  await enter('key', 'x/y &#')
  await page.locator('main:not([aria-busy])').waitFor()
  await follow('x/y &#')
  await press('Delete row')
  await confirm('Delete')
  await shows('Deleted x/y')
  t.equal(await loose.count('primary'), 0)

  await follow('mails')
  await shows('<b>Hello</b>')
  for (const verb of ['Pause', 'Resume']) {
    await press(verb)
    await confirm(verb)
    await shows(`${verb}d mails.`)
    t.equal((await mails.counts()).isPaused === true, verb === 'Pause')
  }
  await enter('Job id', '<i>&#')
  await page.getByText('on this page').waitFor({ state: 'detached' })
  await press('Delete')
  await confirm('Delete')
  await shows('No job has this id')
  await mails.add('another')

  await press('Sign out')
  await page.goto(addressOfRow)
  await page.reload()
  await enter('Token', reader)
  const buttons = () => page.locator('main button').allTextContents()
  t.deepEqual([await field('count').isEditable(), await buttons()], [false, ['Refresh']], 'a shared address, read-only')
  await follow('mails')
  await shows('another')
  t.deepEqual(await buttons(), ['Refresh', 'Find'])
  await follow('notes')
  await shows('2 rows on this page')
  t.deepEqual(await buttons(), ['Download CSV', 'Download JSON', 'Find'])
})

inChromium('a wide table with a description, a search for text, exact numbers, and a queue', async (t) => {
  const { replicator, node } = await startNode(t)
  const wide = Object.fromEntries(Array.from({ length: 55 }, (_, i) => [`custom${i}`, i]))
  const schema = z.looseObject({
    id: z.uuid(),
    start: z.coerce.date().readonly(),
    status: z.enum(['booked', 'cancelled']),
    seats: z.int(),
    confirmationLastSentAt: z.coerce.date().nullable(),
    note: z.string().optional()
  })
  const options = { schema, key: ['id'], indexes: { byStart: ['start'], byStatus: ['status', 'seats'] } } as const
  const bookings = table(replicator, 'bookings', options)
  const payments = table(replicator, 'payments', { indexes: { byAt: ['at'] } })
  await Promise.all([bookings.ready(), payments.ready()])
  const idOf = (i: number) => `${String(i).padStart(8, '0')}-aaaa-4aaa-8aaa-aaaaaaaaaaaa`
  await bookings.putMany(Array.from({ length: 30 }, (_, i) => ({
    id: idOf(i), start: new Date(Date.UTC(2027, 3, 1 + i, 9)), status: 'booked' as const, seats: 2, confirmationLastSentAt: null, note: i % 10 === 5 ? LONG_TEXT : '', ...wide
  })))
  const unique = { ...options.indexes, bySeats: { fields: ['seats'], unique: true } } as const
  t.ok(await errorCode(table(replicator, 'bookings', { ...options, indexes: unique }).ready()), 'the build of an index fails')

  const { page, field, shows, press, follow, confirm, enter, download } = await newPage(t)
  await page.goto(`http://${node}/admin/#table=bookings`)
  await enter('Token', TOKEN)
  await shows(/index bySeats has failed: the rows .* have duplicate values/)
  t.equal(await page.locator('main th').count(), 61, 'each field has a column')
  t.deepEqual(await page.locator('td a').first().evaluate(link => [link.scrollWidth > link.clientWidth, getComputedStyle(link).textOverflow, link.getAttribute('title')]), [true, 'ellipsis', idOf(0)])
  await fitsScreens(t, page, 'wide')
  await field('Search by').selectOption('byStart')
  await field('start from').fill('2027-04-06')
  await enter('start to', '2027-04-07')
  await shows('2 rows on this page')
  await shows(/The query was read as 'start' >= '2027-04-06' and 'start' <= .*the end of that day/)
  await fitsScreens(t, page, 'dates')
  await field('Search by').selectOption('byStatus')
  await enter('status from', '2027-04-06')
  await shows(/A date was compared with 'status'/)
  await enter('seats', '2')
  await shows('Fill in "status" too')
  t.equal(await page.locator('main table').count(), 0, 'an error replaces the rows')

  const { searchRows } = adminLimits
  defer(t, () => { Object.assign(adminLimits, { searchRows }) })
  Object.assign(adminLimits, { searchRows: 10 })
  await follow('bookings')
  await shows('30 rows on this page')
  // The second step of the search gets no reply.
  await page.route('**/find', async route => { if (route.request().postDataJSON().after === null) await route.continue() })
  await enter('Contains', 'PARCEL')
  await shows('Searching: 1 match in 10 rows')
  await press('Stop')
  await shows('Stopped with 1 match in 10 rows')
  await press('Download JSON')
  await shows('1 row so far')
  await press('Stop')
  await shows('Nothing was downloaded')
  await page.unroute('**/find')
  await press('Continue')
  await shows('3 rows on this page, of 30 rows searched')
  t.deepEqual(JSON.parse(await download('Download JSON')).map(({ id }: any) => id), [5, 15, 25].map(idOf))
  await enter('In field', 'notes')
  await shows(/The field .notes. is not in the first/)
  await download('Download CSV')
  await shows(/Downloaded 0 rows.*is not in the first/)
  await enter('In field', 'note')

  await follow(idOf(5))
  t.deepEqual([await field('start').isEditable(), await field('status').locator('option').allTextContents()], [false, ['booked', 'cancelled']])
  await enter('seats', 'many')
  await shows(/seats.*Nothing was changed/)
  await field('seats').fill('3')
  await field('status').selectOption('cancelled')
  await fitsScreens(t, page, 'described')
  await enter('confirmationLastSentAt', '2027-04-01 12:00+02:00')
  await shows("Checked against the table's description")
  await fitsScreens(t, page, 'checked')
  const lineCounts = await page.locator('dialog td:first-child').evaluateAll(cells => cells.map(cell => {
    const range = new Range()
    range.selectNodeContents(cell)
    return range.getClientRects().length
  }))
  t.deepEqual(lineCounts, [1, 1, 1], 'no name is broken')
  await confirm('Save')
  await shows('Saved.')
  const { status, seats, confirmationLastSentAt } = await bookings.rows.get(bookings.keyOf(idOf(5))) as any
  t.deepEqual([status, seats, confirmationLastSentAt], ['cancelled', 3, '2027-04-01T10:00:00.000Z'])

  await follow('bookings')
  await press('Add row')
  await shows('New row')
  for (const [name, text] of [['id', idOf(99)], ['start', '2027-05-01T09:00Z']] as const) await field(name).fill(text)
  await enter('seats', '9')
  await shows(/status.*missing/)
  await field('status').selectOption('booked')
  await press('Review changes')
  await confirm('Save')
  await shows('Saved.')
  t.deepEqual(await bookings.get(idOf(99)), { id: idOf(99), start: '2027-05-01T09:00:00.000Z', status: 'booked', seats: 9, confirmationLastSentAt: null })

  const stored = (note: string) => `{"user":${BIG},"amount":${AMOUNT},"parts":[-${BIG},"a,=b"],"note":"${note}"}`
  await payments.rows.put('p', stored('old'), { valueEncoding: 'utf8' })
  await follow('payments')
  await shows(AMOUNT)
  await field('Separator and decimal mark of CSV').selectOption('CSV: semicolons, 1,5')
  t.equal(await download('Download CSV'), `\ufeff(key);user;amount;parts;note\r\np;${BIG};${AMOUNT.replace('.', ',')};"[-${BIG},""a,\\u003db""]";old\r\n`)
  t.equal((await download('Download JSON')).replace(/\s/g, ''), `[{"key":"p","row":${stored('old')}}]`)
  await follow('p')
  await enter('user', `${BIG}1`)
  await shows('too large')
  await field('user').fill(BIG)
  await field('note').fill('new')
  await press('Edit as JSON')
  await press('Review changes')
  await confirm('Save')
  await shows('Saved.')
  t.equal(await payments.rows.get('p', { valueEncoding: 'utf8' }), stored('new'), 'an edit changes no digit of another field')

  const mails = queue(replicator, 'mails', { attempts: 1 })
  for (let i = 0; i < 20; i++) await mails.add(i, { id: `mail/${i}` })
  const worker = mails.work(() => { throw new Error('bounced') }, { concurrency: 20, onError () {} })
  await eventually(async () => (await mails.counts()).dead === 20)
  await worker.close()
  await mails.add('again', { id: 'mail/12', delayMs: 86_400_000 })
  for (let i = 0; i < 6; i++) await mails.schedule(`report/${i}`, '0 3 29 2 *', null, { timeZone: 'Europe/Berlin' })
  await page.goto(`http://${node}/admin/#queue=mails`)
  await shows('Europe/Berlin')
  await fitsScreens(t, page, 'schedules')
  await page.route('**/write', async route => { await route.fetch().then(() => route.continue()) })
  await press('Retry all dead jobs')
  await confirm('Retry all')
  await shows('Queued 19 jobs. Skipped 1 job')
  t.deepEqual([(await mails.counts()).waiting, (await mails.list('dead')).map(({ id }) => id)], [20, ['mail/12']])
  await follow(/^Waiting/)
  await page.getByRole('article', { name: 'mail/12' }).getByRole('button', { name: 'Run now' }).click()
  await confirm('Run now')
  await shows('Ended the delay of job mail/12.')
  t.ok((await mails.get('mail/12'))!.dueAt! < Date.now() + 3_600_000, 'the job is due')
  await follow('All schedules')
  await shows('6 schedules on this page')
})

/** A signed-in page on a table of 120 contacts, of which the even ones are in the team 'red'. */
async function openContacts (t: Test) {
  const { replicator, node } = await startNode(t)
  const schema = z.object({
    id: z.int(), team: z.string(), phone: z.string().nullable(), note: z.string().optional(), age: z.int().nullish()
  })
  const contacts = table(replicator, 'contacts', { schema, key: ['id'], indexes: { byTeam: ['team'] } })
  await contacts.ready()
  await contacts.putMany(Array.from({ length: 120 }, (_, id) => ({ id, team: id % 2 === 0 ? 'red' : 'blue', phone: '555', note: 'call', age: 30 })))
  const tools = await newPage(t)
  await tools.page.goto(`http://${node}/admin/#table=contacts`)
  await tools.enter('Token', TOKEN)
  await tools.shows('50 rows on this page')
  return { ...tools, contacts, replicator, node }
}

inChromium('an unsaved edit is lost only with consent', async (t) => {
  const { page, field, shows, press, follow, confirm } = await openContacts(t)
  const leaving = [() => follow('contacts'), () => page.evaluate(() => { history.back() })]
  for (const leave of leaving) {
    await follow('7')
    await field('note').fill('edited')
    const address = page.url()
    await leave()
    await confirm('Cancel')
    await page.locator('dialog').waitFor({ state: 'detached' })
    t.deepEqual([await field('note').inputValue(), page.url()], ['edited', address], 'the edit and its address stay')
    await leave()
    await confirm('Discard')
    await shows('50 rows on this page')
  }

  await follow('7')
  await field('age').fill('no number')
  await press('Sign out')
  await confirm('Cancel')
  const asked = page.waitForEvent('dialog').then(dialog => dialog.dismiss().then(() => dialog.type()))
  await page.getByRole('link', { name: 'Status' }).click({ noWaitAfter: true })
  t.equal(await asked, 'beforeunload', 'the browser asks before another page')
  await field('age').fill('30')
  await follow('contacts')
  await shows('50 rows on this page')
  t.pass('an edit that was undone needs no question')
})

inChromium('a field becomes null, absent or empty text, as the person chooses', async (t) => {
  const { page, field, shows, press, follow, confirm, contacts } = await openContacts(t)
  const saved = async () => {
    await press('Review changes')
    await confirm('Save')
    await shows('Saved.')
    return await contacts.get(7)
  }
  await follow('7')
  await field('note').waitFor()
  t.deepEqual(await page.locator('.hint button').evaluateAll(buttons => buttons.map(({ ariaLabel }) => ariaLabel)),
    ['Set null: phone', 'Remove: note', 'Set null: age', 'Remove: age'], 'only what the description allows')
  await field('phone').fill('')
  t.deepEqual(await saved(), { id: 7, team: 'blue', phone: '', note: 'call', age: 30 })
  for (const name of ['Set null: phone', 'Remove: note', 'Remove: age']) await press(name)
  await fitsScreens(t, page, 'cleared')
  t.deepEqual(await saved(), { id: 7, team: 'blue', phone: null })
  await press('Set null: age')
  await press('Remove: note')
  await field('note').fill('typed afterwards')
  t.deepEqual(await saved(), { id: 7, team: 'blue', phone: null, note: 'typed afterwards', age: null })
})

inChromium('on a phone, a search shows its rows, and is still there after a row was saved or deleted', async (t) => {
  const { page, field, shows, press, follow, confirm, enter } = await openContacts(t)
  await page.setViewportSize({ width: 375, height: 600 })
  await field('Search by').selectOption('byTeam')
  await enter('team', 'red')
  await page.getByRole('link', { name: '98', exact: true }).waitFor()
  const { y } = (await page.getByRole('link', { name: '4', exact: true }).boundingBox())!
  t.ok(y > 0 && y < 400, `the third row is in sight, at ${y} px`)
  if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, 'data-found.png') })
  await follow('Next page')
  await follow('100')
  await enter('note', 'changed')
  await confirm('Save')
  await shows('Saved.')
  if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, 'data-saved.png') })
  const message = (await page.getByText('Saved.').boundingBox())!
  t.ok(message.y + message.height <= (await page.locator('header').boundingBox())!.y, 'the message covers nothing')
  await page.reload()
  await page.locator('h1 a').click()
  await shows('10 rows on this page')
  await follow('100')
  await press('Delete row')
  await confirm('Delete')
  await shows('9 rows on this page')
  t.equal(await field('team').inputValue(), 'red')
})

inChromium('a link to a new table works; a damaged link and a long token name their causes', async (t) => {
  const { page, shows, press, enter, replicator, node } = await openContacts(t)
  await table(replicator, 'newer', {}).ready()
  await page.goto(`http://${node}/admin/#table=newer`)
  await shows('No row matches')
  await page.goto(`http://${node}/admin/#table=none`)
  await shows('No such table')
  await page.goto(`http://${node}/admin/#table=contacts&key=[7`)
  await shows('This link is damaged')
  await press('Sign out')
  await enter('Token', 'x'.repeat(20_000))
  await shows('The token is too long')
  await enter('Token', TOKEN)
  await shows('This link is damaged')
  t.pass('the page asks for another token')
})

inChromium('retrying all dead jobs keeps the order of each group', async (t) => {
  const { replicator, node } = await startNode(t)
  const hooks = queue<number>(replicator, 'hooks', { attempts: 1 })
  const numbers = Array.from({ length: 40 }, (_, n) => n)
  const failing = hooks.work(() => { throw new Error('The receiver is down') }, { onError () {} })
  // The deaths of this id fill more than one page of the list, and only the last has a group.
  for (let count = 1; count <= 17; count++) {
    await hooks.add(-1, { id: 'job/70' })
    await eventually(async () => (await hooks.counts()).dead === count)
  }
  for (const n of numbers) await hooks.add(n, { id: `job/${99 - n}`, group: `group/${n % 2}` })
  await eventually(async () => (await hooks.counts()).dead === 57)
  await failing.close()

  const { page, shows, press, confirm, enter } = await newPage(t)
  await page.goto(`http://${node}/admin/#queue=hooks`)
  await enter('Token', TOKEN)
  await press('Retry all dead jobs')
  await confirm('Retry all')
  await shows(/^Queued 40 jobs\.$/)
  const ran: number[] = []
  const worker = hooks.work(({ payload }) => { ran.push(payload) })
  await eventually(() => ran.length === 40)
  await worker.close()
  for (const group of [0, 1]) t.deepEqual(ran.filter(n => n % 2 === group), numbers.filter(n => n % 2 === group))
})

inChromium('a bundled server has the same page, and a monitor without tokens has none', async (t) => {
  const outfile = join(await tempDirectory(t), 'server.cjs')
  const contents = "export { MemoryLevel } from 'memory-level'; export { Replicator } from './index.js'; export { monitor } from './lib/add-ons/monitor/index.js'"
  await build({ stdin: { contents, resolveDir: builtPackage() }, outfile, bundle: true, minify: true, platform: 'node' })
  const bundled = (await import(pathToFileURL(outfile).href)).default
  const db = new bundled.MemoryLevel()
  const host = await serve(t, bundled.monitor(bundled.Replicator(db), { adminToken: TOKEN, path: '/monitor' }))
  defer(t, () => db.close())
  const { replicator, node } = await startNode(t)
  const asBrowser = { headers: { accept: 'text/html' } }
  const response = await fetch(`http://${host}/monitor/admin/`, asBrowser)
  t.match(response.headers.get('content-security-policy')!, /^default-src 'none'.*frame-ancestors 'none'/)
  t.ok(await response.text() === await (await fetch(`http://${node}/admin/`, asBrowser)).text())

  const plain = await serve(t, monitor(replicator))
  t.equal((await fetch(`http://${plain}/admin/`, asBrowser)).status, 404)
  t.doesNotMatch(await (await fetch(`http://${plain}/`)).text(), /Browse data/)
})

inChromium('plain keys and locks: pages, bytes, large values, and the rights of a token', async (t) => {
  const { db, replicator } = await startNode(t)
  await fill(db, 'doc/', 70, '{"title":"<b>Jörg</b>"}')
  await fill(db, 'large/', 10, 'x'.repeat(1_500_000))
  await db.sublevel('tenant').put('own', 'visible')
  await db.put(Buffer.of(0xff, 0, 0x5c), Buffer.of(0x41, 0x80, 0), { keyEncoding: 'buffer', valueEncoding: 'buffer' })
  const stop = new AbortController()
  const running = runActive(replicator, 'broker', signal => once(signal, 'abort'), { signal: stop.signal }).catch(() => {})
  defer(t, () => { stop.abort(); return running })
  const tenant = 'the-token-of-one-tenant'
  const host = await serve(t, monitor(replicator, { adminToken: TOKEN, dataTokens: [{ token: tenant, sublevel: 'tenant', readOnly: true }] }))
  const { page, shows, press, follow, enter } = await newPage(t)
  const keys = () => page.locator('td > a').allTextContents()
  await page.goto(`http://${host}/admin/`)
  await enter('Token', TOKEN)
  await shows('!tenant!own')
  await shows('<b>Jörg</b>')
  await fitsScreens(t, page, 'keys')
  await enter('Prefix', 'doc/')
  await shows('doc/00049')
  await follow('Next page')
  await shows('20 keys on this page')
  t.equal(await page.getByText('Next page').count(), 0)

  await enter('Prefix', 'large/')
  await shows('large/00000')
  const { length } = await keys()
  t.ok(length <= 3, `bytes end the page, after ${length} of 10 keys`)
  await follow('Next page')
  await follow(`large/0000${length}`)
  await shows('Showing the first 65,536 bytes')

  await follow('Keys')
  await enter('Prefix', '\\q')
  await page.getByRole('alert').getByText('Write a byte like').waitFor()
  await enter('Prefix', '\\xFF')
  await follow('\\xff\\x00\\\\')
  await shows('41 80 00')
  await fitsScreens(t, page, 'value')
  await follow('Text')
  await shows('A\\x80\\x00')
  await follow('Locks')
  await shows('broker')
  t.deepEqual(await page.locator('td').allTextContents(), ['broker', 'a', '0'])

  await press('Sign out')
  await enter('Token', tenant)
  await shows('Could not load this page')
  await follow('Keys')
  await shows('visible')
  t.deepEqual([await keys(), await page.locator('nav a').allTextContents()], [['own'], ['Keys']])
  await page.goto(`http://${host}/admin/#keys&key=doc/00000`)
  await shows('This key does not exist')
})

inChromium('keys do not wait for the list of tables; long keys wrap, and JSON is indented', async (t) => {
  const { db, replicator } = await startNode(t)
  await table(replicator, 'notes', {}).ready()
  const key = `page/https://example.com/${'a-long-path/'.repeat(12)}end`
  await db.put(key, `{"id":${BIG},"tags":["a"]}`)
  const handler = monitor(replicator, { adminToken: TOKEN })
  const held: Array<() => void> = []
  const host = await serve(t, (request, response) => {
    if (request.url === '/admin/tables') held.push(() => { handler(request, response) })
    else handler(request, response)
  })
  const { page, shows, follow, enter } = await newPage(t)
  await page.goto(`http://${host}/admin/`)
  await enter('Token', TOKEN)
  await shows('Listing tables and queues')
  await follow('Locks')
  await shows('No lock is held')
  await follow('Keys')
  await shows(key)
  t.ok(await page.getByText(key).evaluate(link => link.scrollWidth <= link.clientWidth), 'all of the key is visible')
  await fitsScreens(t, page, 'long-key')
  await follow(key)
  await page.locator('pre').waitFor()
  t.equal(await page.locator('pre').textContent(), `{\n  "id": ${BIG},\n  "tags": [\n    "a"\n  ]\n}`)
  await fitsScreens(t, page, 'json')
  await follow('Text')
  await shows(`{"id":${BIG},`)

  t.equal(held.length, 1, 'all views share one listing')
  held[0]!()
  await page.locator('nav').getByText('notes').waitFor()
  t.equal(await page.getByText('Listing tables and queues').count(), 0)
})

inChromium("a program's keys: found in their sublevel, told apart, shown with their spaces, and kept in place", async (t) => {
  const { db, node } = await startNode(t)
  const long = ['1', '2'].map(end => `long/${'x'.repeat(300)}${end}`)
  const stored = ['!', '!cache!user:2', '!data!user:1', '!data!user:10', '!dbs/a!!users!user:1', '!unclosed', ' two  spaces ', ...long]
  await db.batch(stored.map(key => ({ type: 'put', key, value: 'a value' })))
  await fill(db, 'doc/', 120, 'a document')
  const { page, shows, follow, enter } = await newPage(t)
  await page.goto(`http://${node}/admin/`)
  await enter('Token', TOKEN)
  await enter('Prefix', 'user:1')
  await shows('No key has this prefix')
  await page.getByText('Searching').waitFor({ state: 'detached' })
  t.deepEqual(await page.locator('main a').allTextContents(), ['!data!user:1', '!dbs/a!!users!user:1'])
  await fitsScreens(t, page, 'offers')
  await follow('!data!user:1')
  await shows('2 keys on this page')

  await enter('Prefix', 'long/')
  await shows('long/x')
  t.deepEqual((await page.locator('td > a').allInnerTexts()).map(text => text.slice(-2)), ['x1', 'x2'])
  await fitsScreens(t, page, 'shortened')
  await enter('Prefix', ' two')
  await follow(/two spaces/)
  await shows('7 bytes')
  t.equal(await page.locator('h1').innerText(), 'Keys ›  two  spaces\\x20')
  await fitsScreens(t, page, 'spaces')

  await follow('Keys')
  await enter('Prefix', 'doc/')
  await shows('doc/00049')
  await follow('Next page')
  const link = page.getByRole('link', { name: 'doc/00090' })
  for (const goBack of [() => page.goBack(), () => page.locator('h1 a').click()]) {
    await link.scrollIntoViewIfNeeded()
    const top = await page.evaluate(() => scrollY)
    await link.click()
    await shows('10 bytes')
    await goBack()
    await link.waitFor()
    t.deepEqual(await page.evaluate(() => [scrollY > 0, scrollY, document.activeElement?.textContent]), [true, top, 'doc/00090'])
  }
})

inChromium('keys that differ in a zero byte or a last space look different, and a phone shows their sizes', async (t) => {
  const { db, node } = await startNode(t)
  const keys = ['a', 'a ', 'a  ', 'a\0', ...[80, 81].map(zeros => `b${'\0'.repeat(zeros)}1`)]
  const value = JSON.stringify({ path: 'C:\\temp', text: LONG_TEXT.repeat(1000) })
  await db.batch(keys.map((key, i) => ({ type: 'put', key, value: i === 0 ? value : 'v' })))
  const { page, shows, enter } = await newPage(t)
  await page.goto(`http://${node}/admin/`)
  await enter('Token', TOKEN)
  await shows('6 keys on this page')
  t.equal(new Set((await page.locator('td > a').allInnerTexts()).map(text => text.trim())).size, keys.length)
  t.equal((await page.locator('td > span').first().innerText()).slice(0, 30), value.slice(0, 30))
  await fitsScreens(t, page, 'similar')
  for (const width of [320, 375, 430]) {
    await page.setViewportSize({ width, height: 740 })
    t.equal(await page.locator('.keys').evaluate(grid => grid.scrollWidth - grid.clientWidth), 0, `${width} px`)
  }
})

inChromium('a search of 260 sublevels shows its progress, and overlaps its requests', async (t) => {
  const { db, node } = await startNode(t)
  const others = Array.from({ length: 260 }, (_, i) => `!dbs/${100 + i}!other`)
  const found = ['!dbs/100!user:1', '!dbs/359!user:1', '!dbs/200!!users!user:1']
  await db.batch([...others, ...found].map(key => ({ type: 'put', key, value: 'v' })))
  await fill(db, '!dbs/150!doc/', 500, 'a document')
  const { page, shows, enter } = await newPage(t)
  await page.goto(`http://${node}/admin/`)
  await enter('Token', TOKEN)
  await shows('keys on this page')
  let [pending, rounds] = [0, 0]
  page.on('request', () => { if (pending++ === 0) rounds++ }).on('requestfinished', () => pending--).on('requestfailed', () => pending--)
  await enter('Prefix', 'user:1')
  await shows(/Searching: \d+ sublevels so far/)
  await page.getByText('Searching').waitFor({ state: 'detached' })
  t.deepEqual(await page.locator('main a').allTextContents(), found)
  t.ok(rounds < 260, `${rounds} rounds of requests`)
})

inChromium('plain keys of an eventual node, which has no tables or queues', async (t) => {
  const { db, node } = await startNode(t, { consistency: 'eventual', minConsensus: 0 })
  await db.put('color', 'red')
  const { page, shows, follow, enter } = await newPage(t)
  await page.goto(`http://${node}/admin/`)
  await enter('Token', TOKEN)
  await follow('color')
  await shows('3 bytes')
  t.equal(await page.locator('pre').textContent(), 'red')
})
