/** Debian's Firefox, which Playwright drives through WebDriver BiDi. */
import { resolve } from 'node:path'
import { firefox } from 'playwright-core'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import test from 'tape'
import type { Lifetime } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/folders.ts'
import { assertIsolated } from './driver.ts'
import type { Driver, Quota } from './driver.ts'

/** Playwright's profile already switches off updates and health reports. */
const firefoxUserPrefs = {
  'toolkit.telemetry.enabled': false,
  'toolkit.telemetry.unified': false,
  'network.captive-portal-service.enabled': false,
  'network.connectivity-service.enabled': false,
  // With nothing but loopback, Firefox would tell its pages that they are offline.
  'network.manage-offline-status': false,
  // Spare processes only cost CPU time here.
  'dom.ipc.processPrelaunch.enabled': false
}

/** Firefox takes ten seconds of CPU to start, so the tests of a file share one. */
let launched: Promise<Browser> | undefined

async function launch (quota?: Quota): Promise<Browser> {
  assertIsolated('firefox')
  const executablePath = resolve('test/browser/engines/firefox.sh')
  const env = { ...process.env, HOME: temporaryFolder('firefox-') }
  const prefs = { ...firefoxUserPrefs, ...quota && { 'dom.quotaManager.temporaryStorage.fixedLimit': quota.bytes / 1024 } }
  const browser = await firefox.launch({ channel: 'moz-firefox', executablePath, firefoxUserPrefs: prefs, env })
  test.onFinish(() => browser.close())
  skipMediaEmulation(browser)
  return browser
}

/** Playwright sets the colour scheme of each new context, by a command that Firefox ESR 153 lacks. It has no option for that. */
function skipMediaEmulation (browser: Browser): void {
  const session = (browser as any)._connection.toImpl(browser)._browserSession
  const send = session.send.bind(session)
  session.send = async (method: string, params: unknown) => method === 'emulation.setMediaFeaturesOverride' ? {} : await send(method, params)
}

/** A context has storage of its own. All contexts are closed when the test is over. */
export async function newContext (lifetime: Lifetime, quota?: Quota): Promise<BrowserContext> {
  const browser = await (launched ??= launch(quota))
  lifetime.teardown(async () => { for (const context of browser.contexts()) await context.close() })
  return await browser.newContext()
}

/** Firefox reports each failed WebSocket as an error of the page, though the page handles it. */
const FAILED_WEB_SOCKET = /^(Firefox can’t establish a connection to the server at ws:|The connection to ws:\S+ was interrupted)/

/** Like `page.on('pageerror')`, but only for what the page's scripts have thrown and not caught. */
export function onUncaught (page: Page, onError: (error: Error) => void): void {
  page.on('pageerror', error => { if (!FAILED_WEB_SOCKET.test(error.stack ?? '')) onError(error) })
}

let runs = 0

/**
 * Playwright can learn of a navigation after scripts have already run in the new page, and then fails the script that
 * is under way there. So the page keeps each script's result, and a second request gets it without running the script again.
 */
async function runOnce (page: Page, expression: string): Promise<string> {
  const once = `(globalThis.testResults ??= {})[${++runs}] ??= (${expression})`
  return await page.evaluate<string>(once).catch(async (error: Error) => {
    if (!error.message.includes('Execution context was destroyed')) throw error
    return await page.evaluate<string>(once)
  })
}

export async function start (lifetime: Lifetime, quota?: Quota): Promise<Driver> {
  const context = await newContext(lifetime, quota)
  return {
    async openTab (onError) {
      const page = await context.newPage()
      onUncaught(page, onError)
      return {
        run: expression => runOnce(page, expression),
        leave: expression => page.evaluate<string>(expression),
        navigate: url => page.goto(url, { waitUntil: 'commit', timeout: 0 }),
        close: () => page.close()
      }
    }
  }
}
