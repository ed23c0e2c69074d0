/**
 * Debian's Firefox, which Playwright drives through WebDriver BiDi. Playwright stays at 1.64, because 1.65 needs the
 * command `emulation.setMediaFeaturesOverride`, which Firefox ESR 153 does not have.
 */
import { firefox } from 'playwright-core'
import type { Browser } from 'playwright-core'
import type { Lifetime } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/folders.ts'
import type { Driver } from './driver.ts'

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

export async function launch (lifetime: Lifetime): Promise<Browser> {
  const env = { ...process.env, HOME: temporaryFolder('firefox-') }
  const browser = await firefox.launch({ channel: 'moz-firefox', executablePath: '/usr/bin/firefox-esr', firefoxUserPrefs, env })
  lifetime.teardown(async () => { await browser.close() })
  return browser
}

export async function start (lifetime: Lifetime): Promise<Driver> {
  const context = await (await launch(lifetime)).newContext()
  return {
    async openTab (onError) {
      const page = await context.newPage()
      page.on('pageerror', onError)
      return {
        run: expression => page.evaluate<string>(expression),
        navigate: url => page.goto(url, { waitUntil: 'commit', timeout: 0 }),
        close: () => page.close()
      }
    }
  }
}
