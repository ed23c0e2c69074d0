/** For tests that operate a page with Playwright's locators. They run in Chromium and Firefox. */
import type { BrowserContext } from 'playwright-core'
import type { Lifetime } from '../support/cluster/cluster.ts'
import { engine } from './engines.ts'
import { launch } from './engines/chromium.ts'
import { newContext } from './engines/firefox.ts'

export { onUncaught } from './engines/firefox.ts'

/** A browser with storage of its own, until the test is over. */
export async function startBrowser (lifetime: Lifetime): Promise<BrowserContext> {
  if (engine === 'webkit') throw new Error("Playwright cannot drive Debian's WebKit: use startEngine(), or leave the test out in scripts/test/engines.ts")
  return engine === 'firefox' ? await newContext(lifetime) : await (await launch(lifetime)).newContext()
}
