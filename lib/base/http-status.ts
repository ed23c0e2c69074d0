/** The HTTP status of each error code, for an application's own callers and for those of the HTTP API. */
import type { ErrorCode } from './errors.ts'
import { codes, OWN_FAULT } from './errors.ts'

/** The two statuses differ where the fault lies in the call, which a caller of the HTTP API has made itself. */
interface Statuses {
  readonly application: number
  /** Absent where the HTTP API goes by the class of the error, and by how far the request has come. */
  readonly api?: number
}

/** The codes of abstract-level and its stores that calls on a replicated database can reject with. */
type LevelCode = `LEVEL_${
  'ABORTED' | 'BATCH_NOT_OPEN' | 'DATABASE_NOT_CLOSED' | 'DATABASE_NOT_OPEN' | 'DECODE_ERROR' | 'ENCODING_NOT_FOUND' |
  'ENCODING_NOT_SUPPORTED' | 'HOOK_ERROR' | 'INVALID_KEY' | 'INVALID_PREFIX' | 'INVALID_VALUE' | 'IO_ERROR' |
  'ITERATOR_BUSY' | 'ITERATOR_NOT_OPEN' | 'LOCKED' | 'SNAPSHOT_NOT_OPEN'
}`

const forBoth = (status: number): Statuses => ({ application: status, api: status })
const invalidInput: Statuses = { application: 400 }
/** A fault of the application's code, configuration or data, which no retry can cure. */
const ownFault: Statuses = { application: 500 }
const wrongCall: Statuses = { application: 500, api: 400 }
/** A later attempt, or another node, may succeed. */
const unavailable: Statuses = { application: 503 }

const statusesByCode: Readonly<Record<ErrorCode | LevelCode, Statuses>> = {
  [codes.invalidRow]: forBoth(400),
  [codes.invalidJob]: forBoth(400),
  [codes.invalidCursor]: forBoth(400),
  [codes.reservedKey]: forBoth(400),
  [codes.changeRefused]: forBoth(400),
  [codes.invalidTime]: invalidInput,
  LEVEL_INVALID_KEY: invalidInput,
  LEVEL_INVALID_VALUE: invalidInput,
  LEVEL_INVALID_PREFIX: invalidInput,
  [codes.condition]: forBoth(409),
  [codes.keyReused]: forBoth(409),
  [codes.tooLarge]: forBoth(413),
  [codes.queueFull]: forBoth(429),

  [codes.unauthorized]: { application: 500, api: 401 },
  [codes.tableMismatch]: wrongCall,
  [codes.notSupported]: wrongCall,
  LEVEL_HOOK_ERROR: wrongCall,
  [codes.tls]: ownFault,
  [codes.notANumber]: ownFault,
  [codes.transactionEnded]: ownFault,
  [codes.alreadyWrapped]: ownFault,
  [codes.setup]: ownFault,
  [codes.internal]: ownFault,
  [codes.archiveDamaged]: ownFault,
  [codes.archiveGap]: ownFault,
  [codes.archiveForked]: ownFault,
  [codes.archiveBehind]: ownFault,
  [codes.exchangeDamaged]: ownFault,
  [codes.exchangeMismatch]: ownFault,
  [codes.mergeFailed]: ownFault,
  LEVEL_DECODE_ERROR: ownFault,
  LEVEL_ENCODING_NOT_FOUND: ownFault,
  LEVEL_ENCODING_NOT_SUPPORTED: ownFault,
  LEVEL_ITERATOR_BUSY: ownFault,

  [codes.closed]: unavailable,
  [codes.timeout]: unavailable,
  [codes.unreachable]: unavailable,
  [codes.inDoubt]: unavailable,
  [codes.withdrawn]: unavailable,
  [codes.conflict]: unavailable,
  [codes.indexNotReady]: unavailable,
  [codes.lockHeld]: unavailable,
  [codes.snapshotLost]: unavailable,
  [codes.incomplete]: unavailable,
  [codes.upgrade]: unavailable,
  [codes.witness]: unavailable,
  [codes.logTorn]: unavailable,
  [codes.logCorrupt]: unavailable,
  [codes.logFormat]: unavailable,
  [codes.storeFailed]: unavailable,
  [codes.corruption]: unavailable,
  [codes.clusterMismatch]: unavailable,
  [codes.notMember]: unavailable,
  [codes.version]: unavailable,
  [codes.protocol]: unavailable,
  [codes.connectionLost]: unavailable,
  [codes.self]: unavailable,
  [codes.duplicate]: unavailable,
  [codes.dataConflict]: unavailable,
  [codes.diverged]: unavailable,
  [codes.damaged]: unavailable,
  [codes.noMajority]: unavailable,
  [codes.staleIdentity]: unavailable,
  [codes.hasData]: unavailable,
  [codes.nameTaken]: unavailable,
  [codes.removed]: unavailable,
  [codes.exchangeHeld]: unavailable,
  [codes.exchangeRolledBack]: unavailable,
  LEVEL_ABORTED: unavailable,
  LEVEL_BATCH_NOT_OPEN: unavailable,
  LEVEL_DATABASE_NOT_CLOSED: unavailable,
  LEVEL_DATABASE_NOT_OPEN: unavailable,
  LEVEL_ITERATOR_NOT_OPEN: unavailable,
  LEVEL_SNAPSHOT_NOT_OPEN: unavailable,
  LEVEL_IO_ERROR: unavailable,
  LEVEL_LOCKED: unavailable
}

function statusesOf (code: unknown): Statuses | undefined {
  return typeof code === 'string' && Object.hasOwn(statusesByCode, code) ? statusesByCode[code as ErrorCode] : undefined
}

/**
 * The HTTP status with which an application should answer a request that has failed with this error. Undefined for an
 * error without a code of this package or of abstract-level. A 4xx means that the request was wrong or refused, 500
 * that the application is at fault, and 503 that a retry may succeed. A write whose outcome is unknown is never a 4xx.
 *
 * @example
 * response.writeHead(httpStatusOf(error) ?? 500).end()
 */
export function httpStatusOf (error: unknown): number | undefined {
  const { code, outcome, [OWN_FAULT]: isOwnFault } = Object(error) as Record<string | symbol, unknown>
  const status = isOwnFault === true ? 500 : statusesOf(code)?.application
  return status !== undefined && status < 500 && outcome === 'unknown' ? 503 : status
}

/** The status of a code in the HTTP API, if the code alone decides it. */
export function apiStatusOf (code: unknown): number | undefined {
  return statusesOf(code)?.api
}
