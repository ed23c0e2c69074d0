import type { LogMark } from '../model/config.ts'

const MARKS_MAX = 128

/** Samples evenly spaced byte offsets while a log of unknown size is read. */
export class LogMarks {
  #marks: LogMark[] = []
  #end: LogMark | null = null
  #step = 1

  add (position: number, bytes: number): void {
    this.#end = { position, bytes: (this.#end?.bytes ?? 0) + bytes }
    if (this.#end.bytes - (this.#marks[this.#marks.length - 1]?.bytes ?? 0) < this.#step) return
    this.#marks.push(this.#end)
    if (this.#marks.length < MARKS_MAX) return
    this.#marks = this.#marks.filter((_, i) => i % 2 === 1)
    this.#step = 2 * this.#end.bytes / MARKS_MAX
  }

  /** The marks, including one for the log's end. */
  get all (): LogMark[] {
    const last = this.#marks[this.#marks.length - 1]
    return this.#end === null || last === this.#end ? this.#marks : [...this.#marks, this.#end]
  }
}

/** Decides where to truncate the log, from its size and the members' applied positions. */
export class Retention {
  readonly #bytesMax: number
  /** Sampled group ends, with cumulative byte offsets. The first is the log's base. */
  #marks: LogMark[]
  #end: LogMark

  /** `marks` covers the log from `base` through its end. */
  constructor (bytesMax: number, base: number, marks: readonly LogMark[]) {
    this.#bytesMax = bytesMax
    this.#marks = [{ position: base, bytes: 0 }, ...marks]
    this.#end = this.#marks[this.#marks.length - 1] as LogMark
  }

  /** About how many bytes the log takes. */
  get bytes (): number {
    return this.#end.bytes - (this.#marks[0]?.bytes ?? 0)
  }

  onAppended (position: number, bytes: number): void {
    this.#end = { position, bytes: this.#end.bytes + bytes }
    const last = this.#marks[this.#marks.length - 1]
    if (this.#end.bytes - (last?.bytes ?? 0) >= this.#bytesMax / 64) this.#marks.push(this.#end)
  }

  onCut (position: number): void {
    this.#marks = this.#marks.filter((mark, i) => i === 0 || mark.position <= position)
    this.#end = { position, bytes: Math.max(this.#marks[this.#marks.length - 1]?.bytes ?? 0, 0) }
  }

  reset (base: number): void {
    this.#marks = [{ position: base, bytes: 0 }]
    this.#end = { position: base, bytes: 0 }
  }

  onTruncated (position: number): void {
    const first = this.#marks.filter(mark => mark.position <= position).pop()
    this.#marks = [{ position, bytes: first?.bytes ?? 0 }, ...this.#marks.filter(mark => mark.position > position)]
  }

  /**
   * The position to truncate at, or null. It is at most `byAll` (applied by all members), or `byLive` (by the live
   * ones) if the log is over its limit. A quarter of the limit is always kept.
   */
  truncation (byAll: number, byLive: number): number | null {
    const { bytes } = this
    const most = bytes > this.#bytesMax ? Math.max(byAll, byLive) : byAll
    const keptFrom = this.#end.bytes - this.#bytesMax / 4
    return (
      this.#marks.filter((mark, i) => i > 0 && mark.position <= most && mark.bytes <= keptFrom).pop()?.position ?? null
    )
  }
}
