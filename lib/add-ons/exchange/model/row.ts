/**
 * A row holds one key's concurrent versions: a multi-value register. This file has the rules that change a row. To
 * *show* a row is to write its winning or merged value to the user's key. `at`, `ends` and `now` use the site's TTL
 * clock. See `spec/exchange.md`, "Rules".
 *
 * The rest of this folder is pure too: version vectors, deltas and their validation, and the stored records.
 */
import { compareBytes } from '../../../base/bytes.ts'
import { toBytes } from '../../../base/text.ts'
import { hashKey } from '../../../core/model/operations.ts'
import { crc32c } from '../../../wire/crc32c.ts'
import type { Write } from './delta.ts'
import type { Dot, Vector } from './vector.ts'
import { hasDot, sameDot } from './vector.ts'

/** A write that no other has replaced. Its value is stored separately. */
export interface Version extends Dot {
  /** `'ephemeral'`: a put that a node of this site owns. `'expired'`: a put whose TTL has ended here. */
  readonly kind: 'put' | 'ephemeral' | 'expired' | 'tombstone'
  /** The write time by its site's clock; 0 if the value predates the exchange ("adopted"). */
  readonly time: number
  readonly site: string
  /** The value's size. */
  readonly bytes: number
  /**
   * For a put, its expiry time (0 if none). If ephemeral, its last renewal. Otherwise, when it expired or was deleted
   * here.
   */
  readonly at: number
  /** Whether this site wrote the version. */
  readonly isOwn: boolean
  /** Whether the user's key reflects this version, so that a local write replaces it. */
  readonly isShown: boolean
}

/** Describes the value under the user's key. `print` is its fingerprint. */
export interface Shown {
  readonly print: number
  /** The expiry time; 0 if permanent or ephemeral. */
  readonly ends: number
}

export interface Row {
  readonly versions: readonly Version[]
  /** Null: the key is absent. */
  readonly shown: Shown | null
  /** Whether the user's key may not reflect the versions yet. */
  readonly isPending: boolean
  readonly isConflict: boolean
}

export const NO_ROW: Row = { versions: [], shown: null, isPending: false, isConflict: false }

/**
 * The timestamp of tombstones that the exchange generates. They beat pre-existing data (time 0), but cause no conflict.
 */
const SYNTHETIC_TIME = 1

/** Begins the `site` field of a revocation: see `revocationsAfterWrite()`. */
const REVOCATION_PREFIX = '\0'
const REVOCATIONS_MAX = 8

/** The local site's label, clock and settings during one step, and its source of new version ids. */
export interface Author {
  readonly site: string
  readonly now: number
  readonly keepMs: number
  readonly leaseMs: number
  newDot (): Dot
}

/** `lasts` is the expiry time, 0 for none, or `'owned'` for an ephemeral key. */
export interface LocalPut {
  readonly value: Uint8Array
  readonly lasts: number | 'owned'
}

/** Returns a 53-bit hash. */
export function fingerprintOf (value: Uint8Array): number {
  return crc32c(value) * 2 ** 21 + (hashKey(value) >>> 11)
}

export function isLive ({ kind }: Version): boolean {
  return kind === 'put' || kind === 'ephemeral'
}

export function isDeletion ({ kind, time }: Version): boolean {
  return kind === 'tombstone' && time > SYNTHETIC_TIME
}

/** Applies a local put, or a deletion if null. The new version replaces the visible ones, and comes last. */
export function afterWrite (row: Row, put: LocalPut | null, time: number, author: Author): Row {
  const unseen = row.versions.length === 0 ? [] : row.versions.filter(({ isShown }) => !isShown)
  const isPending = unseen.length > 0
  const kept = row.versions.length === 0 ? unseen : [...unseen, ...revocationsAfterWrite(row, author)]
  if (put === null) {
    return { versions: [...kept, tombstone(author, time)], shown: null, isPending, isConflict: false }
  }
  const ends = put.lasts === 'owned' ? 0 : put.lasts
  const version = put.lasts === 'owned'
    ? own(author, 'ephemeral', time, put.value.length, author.now)
    : own(author, 'put', time, put.value.length, ends)
  return {
    versions: [...kept, version], shown: { print: fingerprintOf(put.value), ends }, isPending, isConflict: false
  }
}

/**
 * Returns the row's revocations after a local write. A replaced remote version with a TTL may be ephemeral, with a
 * renewal in flight. A revocation cancels such renewals: it is a tombstone whose `site` encodes the original write's
 * site and time.
 */
function revocationsAfterWrite ({ versions }: Row, author: Author): Version[] {
  const replaced = versions.filter(version => version.isShown && !version.isOwn && isRevocable(version))
  const added = [...new Set(replaced.map(revocationOf))].slice(-REVOCATIONS_MAX)
  // A new revocation supersedes earlier ones for the same site.
  const isNeeded = ({ site }: Version): boolean => !added.some(label => label.split(' ')[0] === site.split(' ')[0])
  const earlier = versions.filter(version => version.isShown && isRevocation(version) && isNeeded(version))
  return [...earlier, ...added.map(site => revocation(author, site))].slice(-REVOCATIONS_MAX)
}

/**
 * Removes the renewals of writes that a revocation cancels. The revocations get new dots, so that they are sent again
 * and older releases drop the renewals too.
 */
function withoutRevoked (versions: Version[], author: Author): Version[] {
  const labels = versions.length < 2 ? [] : versions.filter(isRevocation).map(({ site }) => site)
  if (labels.length === 0) return versions
  const revoked = versions.filter(version => isRevocable(version) && labels.includes(revocationOf(version)))
  const used = new Set(revoked.map(revocationOf))
  const kept = versions.filter(each => !revoked.includes(each) && !(isRevocation(each) && used.has(each.site)))
  return [...[...used].map(site => revocation(author, site)), ...kept]
}

/** Versions that predate the exchange need no revocation: they lose to any write. */
function isRevocable ({ kind, at, time }: Version): boolean {
  return time > 0 && (kind === 'ephemeral' || kind === 'expired' || (kind === 'put' && at > 0))
}

function isRevocation ({ kind, time, site }: Version): boolean {
  return kind === 'tombstone' && time === SYNTHETIC_TIME && site.startsWith(REVOCATION_PREFIX)
}

function revocationOf ({ site, time }: Version): string {
  return `${REVOCATION_PREFIX}${crc32c(toBytes(site)).toString(36)} ${time.toString(36)}`
}

function revocation (author: Author, site: string): Version {
  return { ...tombstone(author, SYNTHETIC_TIME), site }
}

/**
 * Adjusts `time` to differ from this site's last write of the key, because revocations identify writes by time.
 * `stored` is the row before this step.
 */
export function distinctTime (stored: Row, time: number): number {
  for (const { isOwn, time: last } of stored.versions) {
    if (isOwn && time > SYNTHETIC_TIME && last >= time && last < time + 1000) time = last + 1
  }
  return time
}

/** Whether deleting the key here changes anything that another site could see. */
export function isDeletable ({ versions, shown }: Row): boolean {
  return shown !== null || versions.some(({ kind, isShown }) => isShown && kind !== 'tombstone')
}

/** Updates the row after the database has expired the key, by TTL or because its owner ended. */
export function afterExpiry (row: Row, author: Author): Row {
  const ends = row.shown?.ends ?? 0
  const isOver = ({ kind, at, isShown }: Version): boolean =>
    isShown && (kind === 'ephemeral' || (kind === 'put' && at > 0 && at <= ends))
  const versions = row.versions.map(version => isOver(version) ? ended(version, author) : version)
  return { versions, shown: null, isPending: versions.some(isLive), isConflict: false }
}

/** Classifies how the value `found` by a rescan differs from the row; null if unchanged. */
export function differenceOf (row: Row, found: LocalPut | null, now: number): 'write' | 'expiry' | null {
  const { shown, versions } = row
  if (shown === null) return found === null ? null : 'write'
  const isOwned = versions.some(({ kind }) => kind === 'ephemeral')
  if (found === null) return isOwned || (shown.ends > 0 && shown.ends <= now) ? 'expiry' : 'write'
  const lastsAlike = found.lasts === 'owned' ? isOwned : !isOwned && (found.lasts > 0) === (shown.ends > 0)
  return lastsAlike && fingerprintOf(found.value) === shown.print ? null : 'write'
}

/**
 * Joins the row with a remote row that has `dots`. A version stays if both have it, or if the remote vector `theirs`
 * does not cover it. `write` is added unless the local vector `ours` covers it.
 */
export function afterRemoteRow (
  row: Row, dots: readonly Dot[], write: Write | null, theirs: Vector, ours: Vector, now: number
): Row {
  const isListed = dotLookup(dots)
  const versions = row.versions.filter(version => !hasDot(theirs, version) || isListed(version))
  const dot = write === null ? undefined : dots[write.index]
  const isNew = dot !== undefined && !hasDot(ours, dot) && !versions.some(version => sameDot(version, dot))
  if (!isNew && versions.length === row.versions.length) return row
  if (isNew) versions.push(imported(dot, write as Write, now))
  return { versions, shown: row.shown, isPending: true, isConflict: false }
}

/** A write to the user's key. */
export interface Visible {
  readonly value: Uint8Array | null
  /** The expiry time; 0 if none. */
  readonly ends: number
  /** The site of the winning version, if any. */
  readonly site: string | null
}

export interface Values {
  /** Returns a live version's value. */
  of (version: Version): Uint8Array
  /** Merges distinct values, given oldest first. Returns null to let the last win. */
  merge (values: readonly Uint8Array[]): Uint8Array | null
}

/** Computes the user-visible value from the versions. `write` is null if the key already has it. */
export function afterShow (row: Row, values: Values, author: Author): { row: Row, write: Visible | null } {
  const current = row.versions.map(version => hasEnded(version, author) ? ended(version, author) : version)
  const versions = withoutOutdated(withoutRevoked(current, author), author)
  const live = versions.filter(isLive)
  const rivals = distinct(live, values)
  const isDeleted = versions.some(isDeletion)
  const isConflict = rivals.length + (isDeleted ? 1 : 0) > 1
  const dated = rivals.filter(({ time }) => time > 0)
  const winner = rivals.at(-1)
  const contenders = dated.length > 0 ? dated : rivals
  const merged = contenders.length > 1 ? values.merge(contenders.map(version => values.of(version))) : null
  const value = merged ?? (winner === undefined ? null : values.of(winner))
  const ends = earliestEnd(merged === null ? rivals.slice(-1) : contenders, author)
  const shown = value === null ? null : { print: fingerprintOf(value), ends }

  const isOwned = live.some(({ kind }) => kind === 'ephemeral')
  // Always write a single new version, since fingerprints could collide.
  const isOverwritten = shown !== null && versions.length === 1 && winner?.isShown === false
  const isThere = !isOverwritten && shown?.print === row.shown?.print && (isOwned || shown?.ends === row.shown?.ends)
  const next = versions.map((version): Version => {
    // Any write to an ephemeral key ends its ownership, so stop renewing the version.
    if (!isThere && version.kind === 'ephemeral') return changed(version, 'put', endOf(version, author))
    return version.isShown ? version : changed(version, version.kind, version.at)
  })
  const site = (winner ?? versions.filter(version => !isRevocation(version)).at(-1))?.site ?? null
  return {
    row: { versions: next, shown: isThere ? row.shown : shown, isPending: false, isConflict },
    write: isThere ? null : { value, ends, site }
  }
}

/**
 * After `keepMs`, drops tombstones and turns expired versions into tombstones. The caller must add `collected` to the
 * horizon.
 */
export function afterCollection (row: Row, author: Author): { row: Row, collected: Dot[] } {
  const isOld = (version: Version): boolean => !isLive(version) && version.at + author.keepMs <= author.now
  const collected = row.versions.filter(version => isOld(version) && version.kind === 'tombstone')
  const versions = row.versions
    .filter(version => !collected.includes(version))
    .map(version => isOld(version) ? tombstone(author, SYNTHETIC_TIME) : version)
  return { row: { ...row, versions, isPending: row.isPending || row.isConflict }, collected }
}

/**
 * Renews an ephemeral version by giving it a new dot, so that other sites import it again and keep it for another
 * `leaseMs`.
 */
export function afterRenewal (row: Row, version: Version, author: Author): { row: Row, renewed: Version } {
  const renewed = { ...own(author, 'ephemeral', version.time, version.bytes, author.now), site: version.site }
  return { row: { ...row, versions: row.versions.map(each => each === version ? renewed : each) }, renewed }
}

/** Converts a stored version to its form in a delta. */
export function writeOf (row: Row, index: number, value: Uint8Array, now: number, leaseMs: number): Write {
  const { kind, time, site, at } = row.versions[index] as Version
  if (kind === 'tombstone') return { index, time, site, value: null, ttlMs: null }
  const ttlMs = kind === 'ephemeral' ? leaseMs : kind === 'expired' ? 0 : at === 0 ? null : Math.max(0, at - now)
  return { index, time, site, value: ttlMs === 0 ? new Uint8Array(0) : value, ttlMs }
}

/** Orders versions for last-write-wins: by time, then dot. */
export function compareVersions (a: Version, b: Version): number {
  return a.time - b.time || (a.writer < b.writer ? -1 : a.writer > b.writer ? 1 : a.counter - b.counter)
}

/** The latest version of each value, the oldest first. */
export function distinct (live: readonly Version[], values: Pick<Values, 'of'>): readonly Version[] {
  if (live.length < 2) return live
  const byValue = (a: Version, b: Version): number => a.bytes - b.bytes || compareBytes(values.of(a), values.of(b))
  const sorted = [...live].sort((a, b) => byValue(a, b) || compareVersions(b, a))
  return sorted.filter((each, i) => i === 0 || byValue(each, sorted[i - 1] as Version) !== 0).sort(compareVersions)
}

/**
 * Drops values that predate the exchange if a deletion or expiry beats them. They get a new tombstone, because other
 * sites may have garbage-collected the winning one.
 */
function withoutOutdated (versions: Version[], author: Author): Version[] {
  const isAdopted = (version: Version): boolean => version.time === 0 && isLive(version)
  const dated = versions.length < 2 ? [] : versions.filter(({ time }) => time > 0)
  if (dated.length === 0 || dated.some(isLive) || !versions.some(isAdopted)) return versions
  return [...versions.filter(version => !isAdopted(version)), tombstone(author, SYNTHETIC_TIME)]
}

function hasEnded ({ kind, at }: Version, { now }: Author): boolean {
  return kind === 'put' && at > 0 && at <= now
}

/** Expires a version. Only its own site writes a tombstone, because another site's clock may be wrong. */
function ended (version: Version, author: Author): Version {
  return version.isOwn ? tombstone(author, SYNTHETIC_TIME) : changed(version, 'expired', author.now)
}

function endOf ({ kind, at }: Version, { now, leaseMs }: Author): number {
  return kind === 'ephemeral' ? now + leaseMs : at
}

function earliestEnd (versions: readonly Version[], author: Author): number {
  let earliest = 0
  for (const version of versions) {
    const end = endOf(version, author)
    if (end > 0 && (earliest === 0 || end < earliest)) earliest = end
  }
  return earliest
}

function changed ({ writer, counter, time, site, bytes, isOwn }: Version, kind: Version['kind'], at: number): Version {
  return { writer, counter, kind, time, site, bytes: kind === 'expired' ? 0 : bytes, at, isOwn, isShown: true }
}

function own (author: Author, kind: Version['kind'], time: number, bytes: number, at: number): Version {
  const { writer, counter } = author.newDot()
  return { writer, counter, kind, time, site: author.site, bytes, at, isOwn: true, isShown: true }
}

function tombstone (author: Author, time: number): Version {
  return own(author, 'tombstone', Math.max(1, time), 0, author.now)
}

function imported ({ writer, counter }: Dot, { time, site, value, ttlMs }: Write, now: number): Version {
  const kind = value === null ? 'tombstone' : ttlMs === 0 ? 'expired' : 'put'
  const at = kind === 'put' && ttlMs === null ? 0 : now + (ttlMs ?? 0)
  const bytes = kind === 'put' ? (value as Uint8Array).length : 0
  return { writer, counter, kind, time, site, bytes, at, isOwn: false, isShown: false }
}

/** Returns a membership test. Uses a set for the rare rows with many versions. */
export function dotLookup (dots: readonly Dot[]): (dot: Dot) => boolean {
  if (dots.length <= 8) return dot => dots.some(other => sameDot(dot, other))
  const names = new Set(dots.map(({ writer, counter }) => writer + counter))
  return ({ writer, counter }) => names.has(writer + counter)
}
