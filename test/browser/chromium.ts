import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { chromium } from 'playwright-core'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import type { Lifetime } from '../support/cluster/cluster.ts'
import { eventually } from '../support/toolkit.ts'
import { valueOf } from './remote.ts'
import type { Configuration } from './page/open.ts'
import type {} from './page/page.ts'

const run = promisify(execFile)

// It is not to ask the network for anything.
const args = ['--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync']

/** A name for the loopback address. Unlike with that address itself, its pages are no secure context. */
export const INSECURE_HOST = 'insecure.test'
args.push(`--host-resolver-rules=MAP ${INSECURE_HOST} 127.0.0.1`, '--no-proxy-server')

/** A browser with storage of its own, until the test is over. */
export async function startBrowser (lifetime: Lifetime): Promise<BrowserContext> {
  await run(process.execPath, ['scripts/install-chromium.js'])
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args })
  lifetime.teardown(async () => { await browser.close() })
  return await browser.newContext()
}

/** What goes wrong in the page, and nobody catches, fails the test. */
export async function openPage (context: BrowserContext, url: string, onError: (error: Error) => void): Promise<Page> {
  const page = await context.newPage()
  page.on('pageerror', onError)
  await page.goto(url)
  await page.waitForFunction(() => 'harness' in globalThis)
  return page
}

export interface FreezablePage {
  evaluate (expression: string): Promise<unknown>
  setState (state: 'frozen' | 'active'): Promise<unknown>
  close (): Promise<unknown>
}

/** Playwright keeps its pages visible, and those cannot be frozen. It leaves the browser's default context alone. */
export async function openFreezablePage (browser: Browser, url: string): Promise<FreezablePage> {
  const session = await browser.newBrowserCDPSession()
  const { targetId } = await session.send('Target.createTarget', { url })
  const { sessionId } = await session.send('Target.attachToTarget', { targetId, flatten: false })
  const calls: Array<(reply: any) => void> = []
  session.on('Target.receivedMessageFromTarget', ({ message }) => {
    const reply = JSON.parse(message)
    calls[reply.id - 1]?.(reply)
  })
  const send = async (method: string, params: object): Promise<any> => {
    const { result, error } = await new Promise<any>((resolve, reject) => {
      const message = JSON.stringify({ id: calls.push(resolve), method, params })
      session.send('Target.sendMessageToTarget', { sessionId, message }).catch(reject)
    })
    if (error ?? result.exceptionDetails) throw new Error(JSON.stringify(error ?? result.exceptionDetails))
    return result
  }
  const evaluate = async (expression: string): Promise<unknown> =>
    (await send('Runtime.evaluate', { expression, awaitPromise: true, returnByValue: true })).result.value
  // Until the page has loaded, its context may be replaced.
  await eventually(() => evaluate("'harness' in globalThis").catch(() => false))
  return {
    evaluate,
    setState: state => send('Page.setWebLifecycleState', { state }),
    close: () => session.send('Target.closeTarget', { targetId })
  }
}

export async function openMember (page: Page, configuration: Configuration): Promise<void> {
  valueOf(await page.evaluate((configuration) => harness.open(configuration), configuration))
}
