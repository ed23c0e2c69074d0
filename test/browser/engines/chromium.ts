/**
 * Chromium, started by Playwright. Playwright keeps its own pages visible, so that they cannot be frozen, and does not
 * follow them into the back/forward cache. These tabs are therefore in the browser's default context, which it leaves alone.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { promisify } from 'node:util'
import { chromium } from 'playwright-core'
import type { Browser, BrowserContext, LaunchOptions } from 'playwright-core'
import type { Lifetime } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/folders.ts'
import { INSECURE_HOST } from './driver.ts'
import type { Driver, Quota, TabDriver } from './driver.ts'

// It is not to ask the network for anything.
const args = [
  '--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update',
  '--disable-sync', `--host-resolver-rules=MAP ${INSECURE_HOST} 127.0.0.1`, '--no-proxy-server'
]

const executablePath = process.env.CHROMIUM ?? '/usr/bin/chromium'
const install = () => promisify(execFile)(process.execPath, ['scripts/programs/install-chromium.js'])

export async function launch (lifetime: Lifetime, options: LaunchOptions = {}): Promise<Browser> {
  await install()
  const browser = await chromium.launch({ executablePath, args, ...options })
  lifetime.teardown(async () => { await browser.close() })
  return browser
}

/** A browser whose IndexedDB is on the disk, in `profile`. The caller closes it. */
export async function launchWithProfile (profile: string): Promise<BrowserContext> {
  await install()
  return await chromium.launchPersistentContext(profile, { executablePath, args })
}

/** Opens a URL in a browser of its own. Chromium prerenders no page while a driver is attached. */
export async function openWithoutDriver (lifetime: Lifetime, url: string): Promise<void> {
  await install()
  const profile = `--user-data-dir=${temporaryFolder('chromium-')}`
  const browser = spawn(executablePath, [...args, '--headless', profile, url], { detached: true, stdio: 'ignore' })
  const exited = once(browser, 'exit')
  lifetime.teardown(async () => {
    process.kill(-browser.pid!, 'SIGKILL')
    await exited
  })
}

export async function start (lifetime: Lifetime, quota?: Quota): Promise<Driver> {
  const browser = await launch(lifetime, { ignoreDefaultArgs: ['--disable-back-forward-cache'] })
  return { openTab: onError => openTab(browser, onError, quota) }
}

async function openTab (browser: Browser, onError: (error: Error) => void, quota?: Quota): Promise<TabDriver> {
  const session = await browser.newBrowserCDPSession()
  const { targetId } = await session.send('Target.createTarget', { url: 'about:blank' })
  const { sessionId } = await session.send('Target.attachToTarget', { targetId, flatten: false })
  const calls: Array<(reply: any) => void> = []
  let onPaused = (): void => {}
  session.on('Target.receivedMessageFromTarget', ({ message }) => {
    const reply = JSON.parse(message)
    if (reply.method === 'Runtime.exceptionThrown') onError(errorOf(reply.params.exceptionDetails))
    else if (reply.method === 'Debugger.paused') onPaused()
    else calls[reply.id - 1]?.(reply)
  })
  const closed = new Promise<void>(resolve => session.once('Target.detachedFromTarget', () => {
    for (const call of calls) call({ error: { message: 'The tab has closed' } })
    resolve()
  }))
  const send = async (method: string, params: object = {}): Promise<any> => {
    const { result, error } = await new Promise<any>((resolve, reject) => {
      const message = JSON.stringify({ id: calls.push(resolve), method, params })
      session.send('Target.sendMessageToTarget', { sessionId, message }).catch(reject)
    })
    if (error !== undefined) throw new Error(`${method}: ${error.message}`)
    if (result.exceptionDetails !== undefined) throw errorOf(result.exceptionDetails)
    return result
  }
  await send('Runtime.enable')
  if (quota) await send('Storage.overrideQuotaForOrigin', { origin: quota.origin, quotaSize: quota.bytes })
  return {
    run: async expression => (await send('Runtime.evaluate', { expression, awaitPromise: true })).result.value,
    navigate: url => send('Page.navigate', { url }),
    setState: state => send('Page.setWebLifecycleState', { state }),
    async pause () {
      await send('Debugger.enable')
      const paused = new Promise<void>(resolve => { onPaused = resolve })
      const running = send('Runtime.evaluate', { expression: 'debugger' })
      await Promise.race([paused, running])
      return () => Promise.all([send('Debugger.disable'), running])
    },
    close: () => Promise.all([session.send('Target.closeTarget', { targetId }), closed])
  }
}

function errorOf ({ text, exception }: { text: string, exception?: { description?: string } }): Error {
  return new Error(exception?.description ?? text)
}
