/** A log position (`number`), with the history id (`line`) at that position. */
export interface Point {
  readonly line: string
  readonly number: number
}

export const ZERO_POINT: Point = { line: '0'.repeat(16), number: 0 }

/**
 * The kinds of archive file:
 *
 * - `log`: the writes between two points.
 * - `state`: one part of a snapshot.
 * - `mark`: a checkpoint's name.
 * - `link`: empty; its name says that one history id continues as another.
 * - `gone`: lists files marked for deletion.
 * - `origin`: empty; its name says that a restored history replaces another.
 */
export type Kind = 'log' | 'state' | 'mark' | 'link' | 'gone' | 'origin'

/** The fields encoded in a file's name. Names are unique, and files are never replaced. */
export interface ArchiveFile {
  readonly name: string
  readonly kind: Kind
  /** The log time at the file's end, in milliseconds since 1970. */
  readonly time: number
  /** The point that a log file or link continues; for an `origin` file, the end of the replaced history. */
  readonly after: Point
  /** The last position at which this file's history has the id `after.line`. */
  readonly until: number
  readonly end: Point
  /** A random id, shared only by the parts of one snapshot. */
  readonly id: string
  /** The index of a snapshot part, from 0. */
  readonly part: number
  readonly isLast: boolean
}

/** The input of `nameFile()`, which defaults the optional fields. */
export type Unnamed = Pick<ArchiveFile, 'kind' | 'time' | 'id'> & Partial<ArchiveFile>

const PATTERN = new RegExp([
  /^(\d{4}-\d\d-\d\d)T(\d\d)-(\d\d)-(\d\d)-(\d{3})Z/,
  /(log|state|mark|link|gone|origin)/,
  /([0-9a-f]{16})-(\d{1,16})-(\d{1,16})/,
  /([0-9a-f]{16})-(\d{1,16})/,
  /([0-9a-f]{16})(?:-(\d{1,9})(-last)?)?/,
  /qla$/
].map(({ source }) => source).join('\\.'))

export function nameFile (file: Unnamed): ArchiveFile {
  const { kind, time, id, after = ZERO_POINT, until = after.number, end = ZERO_POINT, part = 0, isLast = false } = file
  const when = new Date(time).toISOString().replace(/[:.]/g, '-')
  const suffix = kind === 'state' ? `-${part}${isLast ? '-last' : ''}` : ''
  const name = `${when}.${kind}.${after.line}-${after.number}-${until}.${end.line}-${end.number}.${id}${suffix}.qla`
  return { name, kind, time, after, until, end, id, part, isLast }
}

/** Parses a file name. Returns null for foreign files, and for kinds added by later releases. */
export function readName (name: string): ArchiveFile | null {
  const match = PATTERN.exec(name)
  if (match === null) return null
  const [, day, hour, minute, second, ms, kind, afterLine, afterNumber, until, line, number, id, part, last] =
    match as unknown as string[]
  return {
    name,
    kind: kind as Kind,
    time: Date.parse(`${day}T${hour}:${minute}:${second}.${ms}Z`),
    after: { line: afterLine as string, number: Number(afterNumber) },
    until: Number(until),
    end: { line: line as string, number: Number(number) },
    id: id as string,
    part: Number(part ?? 0),
    isLast: last !== undefined
  }
}
