/**
 * What a site knows of one key, and every rule by which that changes: a multi-value register. Times named `at`, `ends`
 * and `now` are by the site's own clock, which is that of its TTLs. See `spec/exchange.md`, "Rules".
 */
import { hashKey } from '../../../core/model/operations.ts'
import { compareBytes } from '../../../wire/bytes.ts'
import { crc32c } from '../../../wire/crc32c.ts'
import type { Write } from './delta.ts'
import type { Dot, Vector } from './vector.ts'
import { hasDot, sameDot } from './vector.ts'

/** A write that no other has replaced. Its value is stored apart. */
export interface Version extends Dot {
  /** `'ephemeral'`: a put that a node of this site owns. `'expired'`: a put whose TTL has ended here. */
  readonly kind: 'put' | 'ephemeral' | 'expired' | 'tombstone'
  /** By the clock of the site that wrote it; 0: it was there before the exchange ("adopted"). */
  readonly time: number
  readonly site: string
  /** Of its value. */
  readonly bytes: number
  /** A put: when it expires, 0 if never. Ephemeral: when it was last renewed. Else: since when it is so. */
  readonly at: number
  /** This site wrote it. */
  readonly isOwn: boolean
  /** It went into the key's visible value, so a local write replaces it. */
  readonly isShown: boolean
}

/** The visible value of a key. */
export interface Shown {
  readonly print: number
  /** When it expires; 0 if never, or with its owner. */
  readonly ends: number
}

export interface Row {
  readonly versions: readonly Version[]
  /** Null: the key is absent. */
  readonly shown: Shown | null
  /** The visible value may not be that of the versions. */
  readonly isPending: boolean
  readonly isConflict: boolean
}

export const NO_ROW: Row = { versions: [], shown: null, isPending: false, isConflict: false }

/** The time of a tombstone that the exchange writes itself: it is dated, and conflicts with nothing. */
const SYNTHETIC_TIME = 1

/** The `site` of a revocation begins with this. */
const REVOCATION_PREFIX = '\0'
const REVOCATIONS_MAX = 8

/** The site, in one step. */
export interface Author {
  readonly site: string
  readonly now: number
  readonly keepMs: number
  readonly leaseMs: number
  newDot (): Dot
}

/** A put on this site. `lasts`: when it expires, 0 if never. */
export interface LocalPut {
  readonly value: Uint8Array
  readonly lasts: number | 'owned'
}

/** 53 bits that tell values apart. */
export function fingerprintOf (value: Uint8Array): number {
  return crc32c(value) * 2 ** 21 + (hashKey(value) >>> 11)
}

export function isLive ({ kind }: Version): boolean {
  return kind === 'put' || kind === 'ephemeral'
}

export function isDeletion ({ kind, time }: Version): boolean {
  return kind === 'tombstone' && time > SYNTHETIC_TIME
}

/** A local write replaces the versions that it could see. Its version is the last of the row. `put`: null deletes. */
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
 * A version of another site that has a TTL may be ephemeral, and its renewal may be under way. A write that replaces it
 * leaves a revocation: a tombstone whose `site` names that write by its site and time, which renewals keep.
 */
function revocationsAfterWrite ({ versions }: Row, author: Author): Version[] {
  const replaced = versions.filter(version => version.isShown && !version.isOwn && isRevocable(version))
  const added = [...new Set(replaced.map(revocationOf))].slice(-REVOCATIONS_MAX)
  // A site's later write has replaced its earlier one.
  const isNeeded = ({ site }: Version): boolean => !added.some(label => label.split(' ')[0] === site.split(' ')[0])
  const earlier = versions.filter(version => version.isShown && isRevocation(version) && isNeeded(version))
  return [...earlier, ...added.map(site => revocation(author, site))].slice(-REVOCATIONS_MAX)
}

/** Removes the renewals of revoked writes. Their revocations get new dots, so that older releases learn of that. */
function withoutRevoked (versions: Version[], author: Author): Version[] {
  const labels = versions.length < 2 ? [] : versions.filter(isRevocation).map(({ site }) => site)
  if (labels.length === 0) return versions
  const revoked = versions.filter(version => isRevocable(version) && labels.includes(revocationOf(version)))
  const used = new Set(revoked.map(revocationOf))
  const kept = versions.filter(each => !revoked.includes(each) && !(isRevocation(each) && used.has(each.site)))
  return [...[...used].map(site => revocation(author, site)), ...kept]
}

/** Adopted versions need no revocation: they lose to any write. */
function isRevocable ({ kind, at, time }: Version): boolean {
  return time > 0 && (kind === 'ephemeral' || kind === 'expired' || (kind === 'put' && at > 0))
}

function isRevocation ({ kind, time, site }: Version): boolean {
  return kind === 'tombstone' && time === SYNTHETIC_TIME && site.startsWith(REVOCATION_PREFIX)
}

function revocationOf ({ site, time }: Version): string {
  return `${REVOCATION_PREFIX}${crc32c(new TextEncoder().encode(site)).toString(36)} ${time.toString(36)}`
}

function revocation (author: Author, site: string): Version {
  return { ...tombstone(author, SYNTHETIC_TIME), site }
}

/**
 * The time for a local write. It differs from that of the site's last write of this key, even within one millisecond,
 * because a revocation tells the two apart by it. `stored`: the row before this step.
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

/** The database has removed the key: its TTL has ended, or its owner. */
export function afterExpiry (row: Row, author: Author): Row {
  const ends = row.shown?.ends ?? 0
  const isOver = ({ kind, at, isShown }: Version): boolean =>
    isShown && (kind === 'ephemeral' || (kind === 'put' && at > 0 && at <= ends))
  const versions = row.versions.map(version => isOver(version) ? ended(version, author) : version)
  return { versions, shown: null, isPending: versions.some(isLive), isConflict: false }
}

/** What has happened to a key while the site was not looking, from what it holds now. Null: nothing. */
export function differenceOf (row: Row, found: LocalPut | null, now: number): 'write' | 'expiry' | null {
  const { shown, versions } = row
  if (shown === null) return found === null ? null : 'write'
  const isOwned = versions.some(({ kind }) => kind === 'ephemeral')
  if (found === null) return isOwned || (shown.ends > 0 && shown.ends <= now) ? 'expiry' : 'write'
  const lastsAlike = found.lasts === 'owned' ? isOwned : !isOwned && (found.lasts > 0) === (shown.ends > 0)
  return lastsAlike && fingerprintOf(found.value) === shown.print ? null : 'write'
}

/**
 * Joins the row with that of another site, which has `dots` and has seen `theirs`: a version stays if both have it, or
 * if the other has not seen it. `write` is added unless this site has seen it, by `ours`.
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

/** What the key is to hold. */
export interface Visible {
  readonly value: Uint8Array | null
  /** When it expires; 0 if never. */
  readonly ends: number
  /** Of the latest version that went into it; null if there is none. */
  readonly site: string | null
}

export interface Values {
  /** Of a live version. */
  of (version: Version): Uint8Array
  /** Of several different values, the oldest first. Null: the last one wins. */
  merge (values: readonly Uint8Array[]): Uint8Array | null
}

/** Makes the visible value that of the versions. `write`: null if the key has it already. */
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
  // The common case compares no prints, which could be alike by chance.
  const isOverwritten = shown !== null && versions.length === 1 && winner?.isShown === false
  const isThere = !isOverwritten && shown?.print === row.shown?.print && (isOwned || shown?.ends === row.shown?.ends)
  const next = versions.map((version): Version => {
    // Any write to the key ends the ownership, so the version is renewed no more.
    if (!isThere && version.kind === 'ephemeral') return changed(version, 'put', endOf(version, author))
    return version.isShown ? version : changed(version, version.kind, version.at)
  })
  const site = (winner ?? versions.filter(version => !isRevocation(version)).at(-1))?.site ?? null
  return {
    row: { versions: next, shown: isThere ? row.shown : shown, isPending: false, isConflict },
    write: isThere ? null : { value, ends, site }
  }
}

/** After `keepMs`, a tombstone goes, and an expired version gets one. The horizon must cover `collected`. */
export function afterCollection (row: Row, author: Author): { row: Row, collected: Dot[] } {
  const isOld = (version: Version): boolean => !isLive(version) && version.at + author.keepMs <= author.now
  const collected = row.versions.filter(version => isOld(version) && version.kind === 'tombstone')
  const versions = row.versions
    .filter(version => !collected.includes(version))
    .map(version => isOld(version) ? tombstone(author, SYNTHETIC_TIME) : version)
  return { row: { ...row, versions, isPending: row.isPending || row.isConflict }, collected }
}

/** Replaces an ephemeral version by a copy with a new dot, which other sites keep for another lease. */
export function afterRenewal (row: Row, version: Version, author: Author): { row: Row, renewed: Version } {
  const renewed = { ...own(author, 'ephemeral', version.time, version.bytes, author.now), site: version.site }
  return { row: { ...row, versions: row.versions.map(each => each === version ? renewed : each) }, renewed }
}

/** A version as it travels. `value`: its stored one. */
export function writeOf (row: Row, index: number, value: Uint8Array, now: number, leaseMs: number): Write {
  const { kind, time, site, at } = row.versions[index] as Version
  if (kind === 'tombstone') return { index, time, site, value: null, ttlMs: null }
  const ttlMs = kind === 'ephemeral' ? leaseMs : kind === 'expired' ? 0 : at === 0 ? null : Math.max(0, at - now)
  return { index, time, site, value: ttlMs === 0 ? new Uint8Array(0) : value, ttlMs }
}

/** The order in which the last write wins. */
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
 * Adopted values lose to a deletion or an expiry, too. They get a tombstone of their own: the one that they lose to may
 * have been collected at other sites.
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

/** Only the site that wrote a version ends it for all: the clock of another site may be wrong. */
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

/** Nearly all rows have one version, but a crowd of pages may write one key. */
export function dotLookup (dots: readonly Dot[]): (dot: Dot) => boolean {
  if (dots.length <= 8) return dot => dots.some(other => sameDot(dot, other))
  const names = new Set(dots.map(({ writer, counter }) => writer + counter))
  return ({ writer, counter }) => names.has(writer + counter)
}
