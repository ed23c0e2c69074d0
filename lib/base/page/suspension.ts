/**
 * Tells whether the browser has suspended this page: frozen it, or put it into the back/forward cache. A worker gets no
 * such events, and never counts as suspended. See `spec/pages.md`.
 */
import { errorOf } from './error.ts'

/** A frozen page holds this lock in shared mode, which tells the others that it has given up all its locks. */
export const FROZEN_LOCK = 'quorum-level frozen'
/** How long a page waits for another one by default. */
export const PAGE_WAIT_MS = 15_000

let isListening = false
let running: AbortController | undefined
let resumed: Promise<void> | undefined
let resume: (() => void) | undefined
const resumeListeners = new Set<() => void>()

/** Aborts when the page is suspended. After that, a new signal begins when the page resumes. */
export function pageRunning (): AbortSignal {
  // Test environments define only some of a page's globals.
  if (!isListening && 'addEventListener' in globalThis && globalThis.document?.addEventListener !== undefined) {
    isListening = true
    // The listeners capture, so that they run before those of the application.
    addEventListener('pagehide', event => { if (event.persisted) onSuspend() }, true)
    addEventListener('pageshow', onResume, true)
    document.addEventListener('freeze', onFreeze, true)
    document.addEventListener('resume', onResume, true)
  }
  return (running ??= new AbortController()).signal
}

/** Undefined while the page runs. */
export function pageResumed (): Promise<void> | undefined { return resumed }

/** Calls `fn` each time that the page resumes, until the returned function is called. */
export function onPageResume (fn: () => void): () => void {
  pageRunning()
  resumeListeners.add(fn)
  return () => { resumeListeners.delete(fn) }
}

/** Settles like `promise`, which only another page can hold up. Rejects once this page has run for `ms`. */
export async function unlessBlocked<Result> (promise: Promise<Result>, ms: number | undefined): Promise<Result> {
  if (ms === undefined) return await promise
  // Chromium grants a prerendered page no lock until it is shown.
  if ((globalThis.document as { prerendering?: boolean } | undefined)?.prerendering === true) {
    const shown = new Promise(resolve => { document.addEventListener('prerenderingchange', resolve, { once: true }) })
    await Promise.race([promise, shown])
  }
  for (;;) {
    const signal = pageRunning()
    let timer: ReturnType<typeof setTimeout> | undefined
    const late = new Promise<undefined>(resolve => { timer = setTimeout(() => { resolve(undefined) }, ms) })
    const settled = await Promise.race([promise.then(value => ({ value })), late])
      .finally(() => { clearTimeout(timer) })
    if (settled) return settled.value
    if (signal.aborted) await resumed
    else {
      const message = `Another page or worker of this site has held the database for ${ms} ms. ` +
        "If it is stopped, frozen or cached, close the site's other tabs"
      throw errorOf('LEVEL_TIMEOUT', message)
    }
  }
}

function onSuspend (): void {
  resumed ??= new Promise(resolve => { resume = resolve })
  running?.abort()
}

function onFreeze (): void {
  const isCached = resumed !== undefined
  onSuspend()
  // If this request fails, other pages only wait longer.
  if (!isCached) void Promise.allSettled([navigator.locks?.request(FROZEN_LOCK, { mode: 'shared' }, pageResumed)])
}

function onResume (): void {
  if (resumed === undefined) return
  running = new AbortController()
  resumed = undefined
  resume?.()
  for (const fn of resumeListeners) fn()
}
