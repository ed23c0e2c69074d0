/** examples/react/README.md as it is printed, but for its port. Vite's development server gives it the React in which StrictMode acts. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { BrowserContext, Page } from 'playwright-core'
import test from 'tape'
import type { Test } from 'tape'
import { createServer } from 'vite'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { builtPackage } from '../support/built-package.ts'
import { importFromNpm } from '../support/from-npm.ts'
import { queries, reactPackages, writeProject } from '../support/react-guide.ts'
import { replaced } from '../support/recipes.ts'
import { defer, eventually } from '../support/toolkit.ts'
import { launch } from './engines/chromium.ts'

const timeout = 240_000

/** The paragraphs, and the title of each row. */
const view = "[...document.querySelectorAll('p, li input')].map(each => each.value ?? each.textContent).join(' | ')"

/** Starts Vite. `startServer()` resolves with a function that stops the server again. */
async function startProject (t: Test, issues: string): Promise<{ url: string, startServer (): Promise<() => Promise<void>> }> {
  const installed = await importFromNpm<{ url: string }>(reactPackages.join('+'), reactPackages, 'export const { url } = import.meta')
  const root = await mkdtemp(fileURLToPath(new URL('app-', installed.url)))
  defer(t, () => rm(root, { recursive: true, force: true, maxRetries: 5 }))
  await writeProject(root, builtPackage())
  await writeFile(join(root, 'issues.js'), issues)
  await writeFile(join(root, 'secret'), 'the secret of this test')
  const [port, serverPort] = await freePorts(2) as [number, number]
  for (const file of [join(root, 'server.js'), join(root, 'vite.config.js')]) {
    await writeFile(file, replaced(await readFile(file, 'utf8'), '8080', String(serverPort)))
  }
  const vite = await createServer({ root, logLevel: 'silent', server: { host: '127.0.0.1', port, strictPort: true } })
  defer(t, () => vite.close())
  await vite.listen()
  const url = `http://127.0.0.1:${port}/`

  async function startServer (): Promise<() => Promise<void>> {
    const server = spawn(process.execPath, ['server.js'], { cwd: root, stdio: ['ignore', 'ignore', 'inherit'] })
    const exited = once(server, 'exit')
    async function stop (): Promise<void> {
      server.kill('SIGINT')
      await exited
    }
    defer(t, stop)
    await eventually(async () => (await fetch(`${url}live`, { method: 'HEAD' })).ok)
    return stop
  }
  return { url, startServer }
}

async function add (page: Page, title: string): Promise<void> {
  await page.fill('form input', title)
  await page.press('form input', 'Enter')
}

for (const [name, issues] of Object.entries(queries)) {
  test(`${name}: two tabs edit, start offline, and show a rejection`, { timeout }, async (t) => {
    const { url, startServer } = await startProject(t, issues)
    const browser = await launch(t)
    const complaints: string[] = []
    const visit = async (context: BrowserContext): Promise<Page> => {
      const page = await context.newPage()
      page.on('pageerror', error => complaints.push(error.message)).setDefaultTimeout(60_000)
      page.on('dialog', async dialog => {
        complaints.push(dialog.message())
        await dialog.dismiss()
      })
      page.on('console', message => {
        const isRequest = message.text().startsWith('Failed to load resource')
        if (['error', 'warning'].includes(message.type()) && !isRequest) complaints.push(message.text())
      })
      await page.goto(url)
      return page
    }
    const shows = async (pages: Page[], expected: string, what: string): Promise<void> => {
      for (const page of pages) {
        let shown: unknown
        // After a timeout, the assertion shows what is there instead.
        await eventually(async () => (shown = await page.evaluate(view)) === expected).finally(() => { t.equal(shown, expected, what) })
      }
    }
    const rename = async (page: Page, row: number, title: string): Promise<void> => {
      await page.getByLabel('Title').nth(row).fill(title)
      await page.getByLabel('Title').nth(row).blur()
    }
    const ask = (page: Page, call: string): Promise<any> => page.evaluate(`import('/copy.js').then(({ copy }) => copy.${call})`)
    /** Ends the pause before the next attempt to connect, and waits until the server has decided all mutations. */
    const sync = async (page: Page): Promise<void> => {
      await ask(page, 'sync()')
      await eventually(async () => (await ask(page, 'outbox()')).pending.length === 0)
    }

    const stop = await startServer()
    const home = await browser.newContext()
    const [first, second, other] = [await visit(home), await visit(home), await visit(await browser.newContext())]
    const tabs = [first, second]
    await add(first, 'Fix')
    await shows(tabs, 'live, 0 unsent | Fix', 'a new row reaches both tabs')
    await add(other, 'Test')
    await shows(tabs, 'live, 0 unsent | Fix | Test', 'and so does one of another device')

    await second.getByLabel('Title').first().press('End')
    await second.keyboard.type(' the login')
    await shows([...tabs, other], 'live, 0 unsent | Fix the login | Test', 'each typed letter is saved, without leaving the input')
    await rename(second, 0, 'x'.repeat(201))
    await shows(tabs, 'live, 0 unsent | Fix the login | Test', 'an edit that the page refuses is undone')
    t.match(complaints.splice(0).join('\n'), /^.*A title has up to 200 characters$/, 'and reported')

    await stop()
    await rename(first, 0, 'Fix the spam')
    await rename(second, 1, 'Test offline')
    await add(second, 'More spam')
    const waiting = 'syncing, 3 unsent | Fix the spam | Test offline | More spam'
    await shows(tabs, waiting, 'both tabs write offline')
    for (const page of tabs) await page.reload()
    await shows(tabs, waiting, 'and start offline')

    await home.route('**/live*', route => route.abort())
    await startServer()
    await other.getByRole('button', { name: 'Close' }).last().click()
    await sync(other)
    await shows([other], 'live, 0 unsent | Fix the login', 'meanwhile, another device closes an issue')
    await home.unrouteAll()
    await sync(first)
    const refusal = 'Not saved: No spam Dismiss'
    await shows(tabs, `live, 0 unsent | ${refusal} | ${refusal} | Fix the login`, 'the rejected writes are undone, and it stays closed')
    await sync(other)
    const stored: Array<{ title: string }> = await ask(other, 'db.values().all()')
    t.deepEqual(stored.map(({ title }) => title).sort(), ['Fix the login', 'Test offline'], 'with its new title')
    await second.getByRole('button', { name: 'Dismiss' }).first().click()
    await shows(tabs, `live, 0 unsent | ${refusal} | Fix the login`, 'a rejection is dismissed in both tabs')
    t.deepEqual(complaints, [], 'no library has warned')
  })
}
