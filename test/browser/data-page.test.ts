/** The monitor's data page in Chromium: from the built package, from source, and from a bundled server. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import type { Page } from 'playwright-core'
import test from 'tape'
import type { Test } from 'tape'
import { monitor } from '../../lib/add-ons/monitor/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { Prompt } from '../cluster/run-prompt.ts'
import { serve, startNode, TOKEN } from '../support/admin.ts'
import { builtPackage } from '../support/built-package.ts'
import { defer, eventually, tempDirectory } from '../support/toolkit.ts'
import { startBrowser } from './playwright.ts'

const timeout = 180_000
/** Where to put pictures of the page, as `docs/` has one. */
const { SCREENSHOTS } = process.env
const desktop = { width: 1280, height: 590 }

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

async function fitsScreens (t: Test, page: Page, name: string) {
  for (const [colorScheme, size] of [['dark', { width: 375, height: 740 }], ['light', desktop]] as const) {
    await page.emulateMedia({ colorScheme })
    await page.setViewportSize(size)
    t.equal(await page.evaluate(() => document.documentElement.scrollWidth), size.width, `${name} fits ${size.width} px`)
    if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, `data-${name}-${colorScheme}.png`) })
  }
}

test('a support case in the shop of the demo, on three processes, with the keyboard', { timeout }, async (t) => {
  const prompt = new Prompt(await tempDirectory(t), [], [process.execPath, join(builtPackage(), 'examples/cluster/main.js')])
  defer(t, () => prompt.end())
  for (const line of ['shop a', 'shop b', 'page c']) prompt.send(line)
  const url = (await prompt.line(/^shop b: /)).slice('shop b: '.length)
  const other = (await prompt.line(/^page c: /)).slice('page c: '.length)
  const token = (await readFile((await prompt.line(/the token in /)).split('the token in ')[1]!, 'utf8')).trim()
  const ask = async (route: string, body: object) => await (await fetch(`${other}admin/${route}?reply=json`, {
    method: 'POST', headers: { 'quorum-level-token': token }, body: JSON.stringify(body)
  })).json()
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
  await shows('schema has not checked')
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

test('odd data, mistakes, conflicts and a read-only token, behind a proxy with a prefix', { timeout }, async (t) => {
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
  await follow('Tables and queues')
  await enter('Token', 'wrong')
  await shows('does not accept the token')
  await enter('Token', ` ${TOKEN} `)
  await follow('notes')
  await enter('id', '17')
  await follow('17::number')
  await shows('<b>Jörg</b>')
  t.equal(await download('Download CSV'), '\ufeffid,<i>,lines,formula,count\r\n17,<b>Jörg</b>,"a\r\nb\rc",\'=1+1,1\r\n')

  await follow('17')
  for (const [text, answer] of [['1', 'changed nothing'], ['1,5', 'must be JSON'], ['1e999', 'too large'], ['"2"', 'from number to string']] as const) {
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
  await eventually(async () => await field('count').inputValue() === '5')
  await enter('count', '6')
  await shows('schema has not checked')
  isDown = true
  await confirm('Save')
  await shows(/HTTP 502.*may have been made/)
  isDown = false
  await press('Review changes')
  await confirm('Save')
  await shows('Saved.')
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

test('a bundled server has the same page, and a monitor without tokens has none', { timeout }, async (t) => {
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
  t.doesNotMatch(await (await fetch(`http://${plain}/`)).text(), /Tables and queues/)
})
