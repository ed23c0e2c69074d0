import type { Duplex } from 'node:stream'
import { isBytes } from '../../base/bytes.ts'
import { realEnvironment } from '../../base/env.ts'

const { nextTurn } = realEnvironment

/** A writer blocked for this many event loop turns counts as stalled. */
const STALL_TURNS = 50

/** Generates the test pattern, which depends on the position to expose misplaced bytes. */
export function bytesAt (position: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length)
  for (let i = 0; i < length; i++) bytes[i] = byteAt(position + i)
  return bytes
}

function byteAt (position: number): number {
  return Math.imul(position + 1, 0x9e3779b1) >>> 24
}

/** Verifies that a stream delivers the test pattern. */
export class PatternReader {
  /** The number of bytes received. */
  count = 0
  /** Describes the first mismatch, if any. */
  wrong: string | null = null
  /** Resolves when the stream ends. Rejects on an error or a premature close. */
  readonly ended: Promise<void>
  #due = Infinity
  #onDue: (() => void) | null = null

  constructor (stream: Duplex) {
    this.ended = new Promise((resolve, reject) => {
      stream.on('data', (chunk: unknown) => { this.#take(chunk) })
      stream.on('end', resolve)
      stream.on('error', reject)
      stream.on('close', () => { reject(new Error('the stream was closed without an end')) })
    })
    this.ended.catch(() => {})
  }

  /** Resolves after `count` bytes, or the first mismatch. */
  async until (count: number): Promise<void> {
    await Promise.race([this.ended, new Promise<void>((resolve) => {
      this.#due = count
      this.#onDue = resolve
      this.#notify()
    })])
  }

  #take (chunk: unknown): void {
    if (!isBytes(chunk)) this.wrong ??= 'what arrives is not bytes'
    else for (const byte of chunk) if (byte !== byteAt(this.count++)) this.wrong ??= `byte ${this.count - 1} is wrong`
    this.#notify()
  }

  #notify (): void {
    if (this.count >= this.#due || this.wrong !== null) this.#onDue?.()
  }
}

function drained (stream: Duplex): Promise<void> {
  return new Promise((resolve, reject) => {
    const settle = (error: Error | null): void => {
      stream.off('drain', onDrain).off('error', settle).off('close', onClose)
      if (error === null) resolve()
      else reject(error)
    }
    const onDrain = (): void => { settle(null) }
    const onClose = (): void => { settle(new Error('the stream was closed')) }
    stream.on('drain', onDrain).on('error', settle).on('close', onClose)
  })
}

/** Writes `count` bytes of the pattern, cycling through the chunk `sizes` and respecting backpressure. */
export async function writeBytes (stream: Duplex, count: number, sizes: readonly number[]): Promise<void> {
  let position = 0
  for (let i = 0; position < count; i++) {
    const length = Math.min(sizes[i % sizes.length] as number, count - position)
    if (!stream.write(bytesAt(position, length))) await drained(stream)
    position += length
  }
}

/** Resolves on the stream's end, error or close. */
export function disconnected (stream: Duplex): Promise<void> {
  return new Promise((resolve) => {
    if (stream.destroyed) return resolve()
    for (const event of ['end', 'error', 'close']) stream.once(event, () => { resolve() })
    stream.resume()
  })
}

export function closed (stream: Duplex): Promise<void> {
  return new Promise((resolve) => {
    if (stream.closed) resolve()
    else stream.once('close', () => { resolve() })
  })
}

/**
 * Writes as fast as possible, and reads only when the writer stalls. Returns the peak bytes in flight, and the number
 * of stalls.
 */
export async function writeToLazyReader (
  writer: Duplex,
  reader: Duplex,
  count: number
): Promise<{ most: number, stuck: number }> {
  const chunk = new Uint8Array(64 * 1024)
  const portion = 1024 * 1024
  let [written, read, allowed, most, stuck] = [0, 0, 0, 0, 0]
  let onRead = (): void => {}
  reader.pause()
  reader.on('data', (bytes: Uint8Array) => {
    read += bytes.length
    if (read >= allowed) reader.pause()
    onRead()
  })

  while (written < count) {
    const goesOn = writer.write(chunk)
    written += chunk.length
    most = Math.max(most, written - read)
    if (goesOn) continue

    const draining = drained(writer).then(() => true)
    while (!(await Promise.race([draining, turns(STALL_TURNS)]))) {
      if (read < allowed) continue
      stuck++
      allowed = read + portion
      reader.resume()
    }
  }

  const all = new Promise<void>((resolve, reject) => {
    onRead = () => { if (read >= written) resolve() }
    reader.once('error', reject)
    reader.once('close', () => {
      reject(new Error('the stream was closed before all bytes were read'))
    })
    onRead()
  })
  allowed = Infinity
  reader.resume()
  await all
  return { most, stuck }
}

async function turns (count: number): Promise<false> {
  for (let i = 0; i < count; i++) await new Promise<void>((resolve) => { nextTurn(resolve) })
  return false
}
