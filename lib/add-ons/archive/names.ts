/** A place in the log: up to this number, and in the history that has this name there. */
export interface Point {
  readonly line: string
  readonly number: number
}

export const ZERO_POINT: Point = { line: '0'.repeat(16), number: 0 }

/**
 * The content of a file. `log`: the writes after a point, up to another. `state`: a part of all data at a point.
 * `mark`: the name of a point. `link`: only its name, which says that a history went on like that. `gone`: which files
 * no restore needs any more. `origin`: only its name, which says that a history began with a restore, in the place of
 * another.
 */
export type Kind = 'log' | 'state' | 'mark' | 'link' | 'gone' | 'origin'

/** What the name of a file says. No two files have the same one, and none is ever replaced. */
export interface ArchiveFile {
  readonly name: string
  readonly kind: Kind
  /** At its end, by the time of the log, in milliseconds since 1970. */
  readonly time: number
  /** Of a log, what it follows; of a link, what went on; of an origin, the end of the history that it replaces. */
  readonly after: Point
  /** Up to this number, the history of this file has the line of *after*. */
  readonly until: number
  readonly end: Point
  /** Random: of a log, its own; the parts of one state share it. */
  readonly id: string
  /** Parts of a state are counted from 0. */
  readonly part: number
  readonly isLast: boolean
}

/** Most fields have defaults. */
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

/** Null if it is no file of an archive, or of a kind that came later. */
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
