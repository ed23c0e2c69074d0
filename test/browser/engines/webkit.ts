/**
 * Debian's WebKitGTK, driven through W3C WebDriver. Selenium is only the client of a driver that is started here, so
 * its Selenium Manager, which downloads drivers and sends statistics, never runs.
 */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import type { Readable } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import { Capabilities, WebDriver } from 'selenium-webdriver'
import type * as Http from 'selenium-webdriver/http.js'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import type { Lifetime } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/folders.ts'
import { eventually } from '../../support/toolkit.ts'
import { assertIsolated } from './driver.ts'
import type { Driver, TabDriver } from './driver.ts'

// The module is a folder and its types are a file, so no `import` finds both.
const { Executor, HttpClient } = createRequire(import.meta.url)('selenium-webdriver/http') as typeof Http

const POLL_MAX_MS = 100
const COMMAND_TIMEOUT_MS = 120_000

/**
 * WebDriver has no events, so each command installs listeners for uncaught errors, and returns the errors so far. They
 * are kept in `sessionStorage`, which outlives the page. Errors before a page's first command are not seen.
 */
const takeErrors = `() => {
  if (!location.protocol.startsWith('http')) return []
  const stored = () => JSON.parse(sessionStorage.testErrors ?? '[]')
  if (!globalThis.testHasListeners) {
    globalThis.testHasListeners = true
    const store = error => { sessionStorage.testErrors = JSON.stringify([...stored(), error + '\\n' + (error?.stack ?? '')]) }
    addEventListener('error', event => store(event.error ?? event.message))
    addEventListener('unhandledrejection', event => store(event.reason))
  }
  const errors = stored()
  sessionStorage.removeItem('testErrors')
  return errors
}`

export async function start (lifetime: Lifetime): Promise<Driver> {
  assertIsolated('webkit')
  const children: ChildProcess[] = []
  const tabs = new Set<TabDriver>()
  let quit = async (): Promise<void> => {}
  lifetime.teardown(async () => {
    try {
      // Closing a tab reports its last errors.
      for (const tab of tabs) await tab.close()
      await quit()
    } finally {
      for (const child of children.reverse()) if (child.kill()) await once(child, 'exit')
    }
  })

  // WebKitGTK has no headless mode. The display has only an abstract socket, which is private to the network namespace.
  const display = spawn('Xvfb', ['-displayfd', '3', '-nolisten', 'tcp', '-nolisten', 'unix'], { stdio: ['ignore', 'ignore', 'inherit', 'pipe'] })
  children.push(display)
  const [number] = await Promise.race([once(display.stdio[3] as Readable, 'data'), once(display, 'exit')])
  if (!Buffer.isBuffer(number)) throw new Error(`Xvfb has ended with ${number}`)

  const [port] = await freePorts(1)
  const url = `http://127.0.0.1:${port}`
  const env = {
    PATH: process.env.PATH,
    HOME: temporaryFolder('webkit-'),
    DISPLAY: `:${parseInt(String(number))}`,
    WEBKIT_DISABLE_COMPOSITING_MODE: '1',
    // With nothing but loopback, the usual monitor would tell the pages that they are offline.
    GIO_USE_NETWORK_MONITOR: 'base'
  }
  const server = spawn('WebKitWebDriver', [`--port=${port}`], { env, stdio: ['ignore', 'ignore', 'inherit'] })
  children.push(server)
  await eventually(() => fetch(`${url}/status`).then(({ ok }) => ok, () => false))

  const session = WebDriver.createSession(new Executor(new HttpClient(url)), new Capabilities())
  // The session ends with its last window, so the first one stays open and empty.
  const first = await session.getWindowHandle()
  quit = () => withDeadline(session.quit())

  // A session has one current window and runs one command at a time, so the tabs take turns.
  let current = first
  let lastTurn: Promise<unknown> = Promise.resolve()
  const inWindow = <Result>(handle: string, command: () => Promise<Result>): Promise<Result> => {
    const work = lastTurn.then(async () => {
      if (current !== handle) await session.switchTo().window(handle)
      current = handle
      return await command()
    })
    lastTurn = Promise.allSettled([work])
    return withDeadline(work)
  }

  let runs = 0
  return {
    async openTab (onError) {
      const handle = await inWindow(first, async () => {
        await session.switchTo().newWindow('window')
        return (current = await session.getWindowHandle())
      })
      const executeNow = async (expression: string): Promise<string | null> => {
        const [errors, result] = await session.executeScript<[string[], string | null]>(`return [(${takeErrors})(), ${expression}]`)
        for (const error of errors) onError(new Error(error))
        return result
      }
      const execute = (expression: string): Promise<string | null> => inWindow(handle, () => executeNow(expression))
      const tab: TabDriver = {
        // A command that awaited a promise would hold up all tabs, so the page keeps the result until it is polled.
        async run (expression) {
          const slot = `globalThis.testResult${++runs}`
          let result = await execute(`(value => typeof value === 'string' ? value : (value.then(text => { ${slot} = text }), ${slot} = null))(${expression})`)
          for (let pauseMs = 0; result === null; pauseMs = Math.min(2 * pauseMs + 5, POLL_MAX_MS)) {
            await delay(pauseMs)
            result = await execute(`(text => { if (text === undefined) throw new Error('The page was left'); return text })(${slot})`)
          }
          return result
        },
        navigate: url => inWindow(handle, () => session.get(url)),
        // A script that is under way when its page enters the cache is never answered. Once the URL has changed, the driver
        // knows of the navigation, and holds scripts back until it is over.
        leave: expression => inWindow(handle, async () => {
          const before = await session.getCurrentUrl()
          await executeNow(expression)
          await eventually(async () => await session.getCurrentUrl() !== before)
        }),
        async close () {
          tabs.delete(tab)
          await execute('null')
          await inWindow(handle, () => session.close())
        }
      }
      tabs.add(tab)
      return tab
    }
  }
}

/** The driver's own time limit for a script is a timer in the page, which stops with the page. */
function withDeadline<Result> (work: Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(reject, COMMAND_TIMEOUT_MS, new Error(`WebKit has not answered within ${COMMAND_TIMEOUT_MS} ms`))
    work.then(resolve, reject).finally(() => { clearTimeout(timer) })
  })
}
