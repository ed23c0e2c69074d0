/** Calls the admin routes of spec/admin.md. Their URLs are relative, so any path prefix works. */
import type { DescribedField, IndexReport, Warning } from '../../http-api/protocol.ts'
import { readLines } from './read-lines.ts'

export type Row = Record<string, unknown>

/** A table or a queue. */
export interface Named {
  readonly name: string
  readonly sublevel?: readonly string[]
}

export interface ListedTable extends Named {
  readonly key: readonly string[] | null
  readonly indexes: ReadonlyArray<Pick<IndexReport, 'name' | 'fields' | 'ready' | 'where' | 'failure'>>
  /** Present only for tables with a description: the stored JSON Schema of their rows. */
  readonly fields?: readonly DescribedField[]
}

/** `key` and `row` can also be null after a write that bypassed the table. */
export interface FoundRow {
  readonly key: readonly unknown[] | null
  readonly row: Row | null
  readonly version: string | null
}

/** A page of rows, or the matches from one request of a text search. */
export interface FoundRows {
  readonly lines: FoundRow[]
  readonly end: {
    readonly cursor: string | null
    readonly examined?: number
    readonly readAs?: string
    readonly warnings?: readonly Warning[]
  }
}

export type Find = (after: string | null, limit: number, signal: AbortSignal) => Promise<FoundRows>

export interface RouteError extends Error {
  readonly code?: string
  readonly operation?: number
  readonly index?: string
  readonly typed?: string
  readonly choices?: readonly string[]
  /** Why the request cannot succeed with this token, if the node could not even read it. */
  readonly tokenProblem?: string
}

const TIMEOUT_MS = 60_000
const HEADERS_TOO_LARGE = 431
const TOO_LONG = 'The token is too long for a request, or this host has too many cookies. Paste only the token.'
const STORAGE_KEY = `quorum-level token ${location.pathname}`

let token = tabStorage()?.getItem(STORAGE_KEY) ?? ''

/** Null if the browser forbids storage. The token then lasts until the page is reloaded. */
function tabStorage (): Storage | null {
  try {
    return sessionStorage
  } catch {
    return null
  }
}

export function hasToken (): boolean {
  return token !== ''
}

export function setToken (given: string): void {
  token = given
  tabStorage()?.setItem(STORAGE_KEY, given)
}

/** A reply that exceeds `bytesMax` is cancelled after a whole line, and its `end` is `{ isCut: true }`. */
export async function call<Line, End = unknown> (
  route: string, body = {}, signal?: AbortSignal, bytesMax = Infinity
): Promise<{ lines: Line[], end: End }> {
  const lines = await post(route, body, bytesMax, signal).catch((cause: Error) => {
    throw new Error(`The node did not answer (${cause.message})`)
  })
  const { end, error } = lines.pop()
  if (error !== undefined) throw Object.assign(new Error(), error)
  return { lines, end }
}

async function post (route: string, body: object, bytesMax: number, signal?: AbortSignal): Promise<any[]> {
  const type = 'application/x-ndjson'
  // A relative URL would inherit a proxy's login, which fetch() refuses.
  const response = await fetch(location.origin + location.pathname + route, {
    method: 'POST',
    headers: { 'content-type': type, 'quorum-level-token': token },
    body: JSON.stringify(body),
    // A redirect would pass the token on.
    redirect: 'error',
    signal: AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...signal === undefined ? [] : [signal]])
  })
  if (response.status === HEADERS_TOO_LARGE) return [{ error: { message: TOO_LONG, tokenProblem: TOO_LONG } }]
  if (response.headers.get('content-type')?.startsWith(type) !== true) throw new Error(`HTTP ${response.status}`)
  return await readLines(response.body!, bytesMax)
}

/** Runs the operations in one transaction, which takes effect once even if the browser repeats the request. */
export async function commit (operations: readonly object[]): Promise<void> {
  // A page without TLS has no crypto.randomUUID().
  const idempotencyKey = `page/${crypto.getRandomValues(new Uint32Array(4)).join('-')}`
  await call('write', { operations, idempotencyKey, log: true })
}

/**
 * Whether an error of `commit()` proves that nothing changed. The browser may have resent the request, and other errors
 * describe only the last attempt.
 */
export function isRefused ({ code }: RouteError): boolean {
  return code === 'LEVEL_CONDITION_FAILED' || code === 'LEVEL_INVALID_ROW'
}

/** Commits one operation, adding advice for the user to any error. */
export async function write (operation: object): Promise<void> {
  await commit([operation]).catch((error: RouteError) => { throw explained(error, operation, isRefused(error)) })
}

export async function dryRun<Result> (operation: object): Promise<Result> {
  const { end } = await call<never, { results: [Result] }>('write', { operations: [operation], dryRun: true })
    .catch((error: RouteError) => { throw explained(error, operation, true) })
  return end.results[0]
}

function explained ({ message, code, index }: RouteError, operation: object, isUnchanged: boolean): Error {
  const isStale = code === 'LEVEL_CONDITION_FAILED' && index === undefined && 'ifVersion' in operation
  const advice = isUnchanged
    ? `Nothing was changed.${isStale ? ' Refresh to see the current state.' : ''}`
    : 'The change may have been made. Refresh before you try again.'
  return new Error(`${sentence(message)} ${advice}`)
}

export function sentence (message: string): string {
  return `${message.replace(/\.$/, '')}.`
}

/** The fields of a request that name a table or a queue. */
export function targetOf (kind: 'table' | 'queue', { name, sublevel = [] }: Named): object {
  return { [kind]: name, ...sublevel.length > 0 && { sublevel } }
}
