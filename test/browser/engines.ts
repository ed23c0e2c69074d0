/**
 * Browsers for tests that run in every engine. The runner starts such a file once for each, and names the engine in
 * `TEST_ENGINE`: see `scripts/test/engines.ts`.
 */
import type { Lifetime } from '../support/cluster/cluster.ts'
import type { Driver, Quota } from './engines/driver.ts'
import { Tab } from './engines/tab.ts'

export { INSECURE_HOST } from './engines/driver.ts'
export type { Tab }
export type Engine = 'chromium' | 'firefox' | 'webkit'

/** The engine of this run of the file. */
export const engine = (process.env.TEST_ENGINE ?? 'chromium') as Engine

/** Whether `tab.freeze()`, `tab.resume()` and `tab.pause()` work in `engine`. */
export const canFreeze = engine === 'chromium'

export interface Browser {
  /** Opens a tab, and resolves when its page has loaded. `onError` gets the uncaught errors of all its pages. */
  open (url: string, onError: (error: Error) => void): Promise<Tab>
}

const drivers: Record<Engine, () => Promise<{ start (lifetime: Lifetime, quota?: Quota): Promise<Driver> }>> = {
  chromium: () => import('./engines/chromium.ts'),
  firefox: () => import('./engines/firefox.ts'),
  webkit: () => import('./engines/webkit.ts')
}

/** A browser with storage of its own and with its back/forward cache switched on, until the test is over. */
export async function startEngine (lifetime: Lifetime, name: Engine = engine, quota?: Quota): Promise<Browser> {
  const driver = await (await drivers[name]()).start(lifetime, quota)
  return {
    async open (url, onError) {
      const tab = new Tab(await driver.openTab(onError))
      await tab.goto(url)
      return tab
    }
  }
}
