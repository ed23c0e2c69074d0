import { HIDDEN, isHidden, isOwnedBy } from '../../store/keys.ts'
import { ByteReader, ByteWriter, WireError } from '../../wire/bytes.ts'
import type { Operation } from '../../wire/operations.ts'
import { checkOperations, encodeOperations, operationsOf } from '../../wire/operations.ts'
import { damagedError, HIDDEN_FORMAT } from '../folders/seal.ts'

/** What a file says of itself beside its name. A reader ignores fields that it does not know. */
export interface FileHeader {
  /** Of a log and the last part of a state: from where `changes()` goes on. */
  readonly next?: string
  /** Of a mark. */
  readonly checkpoint?: string
  /** Of `gone`. */
  readonly files?: readonly string[]
}

/** One write of the log, or a piece of a state. */
export interface Write {
  readonly number: number
  readonly time: number
  /** The `idempotencyKey`; empty if none. */
  readonly key: string
  readonly operations: Iterable<Operation>
}

export interface Content {
  readonly head: FileHeader
  readonly writes: readonly Write[]
}

const HIDDEN_PREFIX = Buffer.from(HIDDEN)

/** Gathers the content of a file. */
export class ContentWriter {
  readonly #writer = new ByteWriter(65_536)
  #number = 0
  #time = 0
  /** Of the file. */
  format = 1

  get length (): number {
    return this.#writer.length
  }

  /** In the order of their numbers. `body`: encoded operations. */
  add (number: number, time: number, key: string, body: Uint8Array): void {
    this.#writer.varint(number - this.#number)
    this.#writer.varint(Math.max(0, time - this.#time))
    this.#writer.text(key)
    this.#writer.bytes(this.#withoutLocks(body))
    this.#number = number
    this.#time = Math.max(time, this.#time)
  }

  /** Hidden places of locks are never restored, so they need not cost a file the older format. */
  #withoutLocks (body: Uint8Array): Uint8Array {
    // Most are not looked into.
    if (!Buffer.from(body.buffer, body.byteOffset, body.length).includes(HIDDEN_PREFIX)) return body
    let hasLocks = false
    for (const { key } of operationsOf(body)) {
      if (isOwnedBy('locks', key)) hasLocks = true
      else if (isHidden(key)) this.format = HIDDEN_FORMAT
    }
    return hasLocks ? encodeOperations([...operationsOf(body)].filter(({ key }) => !isOwnedBy('locks', key))) : body
  }

  /** Nothing can be added afterwards. */
  finish (head: FileHeader): Uint8Array {
    const writes = this.#writer.finish()
    const whole = new ByteWriter(writes.length + 256)
    whole.text(JSON.stringify(head))
    whole.raw(writes)
    return whole.finish()
  }
}

const HEAD_BYTES_MAX = 2 ** 28
const KEY_BYTES_MAX = 128

/** Throws LEVEL_ARCHIVE_DAMAGED on anything but what a writer makes. `name`: of the file. */
export function readContent (name: string, content: Uint8Array): Content {
  try {
    const reader = new ByteReader(content)
    const head = JSON.parse(reader.text(HEAD_BYTES_MAX)) as FileHeader
    const writes: Write[] = []
    let number = 0
    let time = 0
    while (reader.remaining > 0) {
      number += reader.varint()
      time += reader.varint()
      const key = reader.text(KEY_BYTES_MAX)
      const body = reader.bytes()
      checkOperations(body)
      writes.push({ number, time, key, operations: { [Symbol.iterator]: () => operationsOf(body) } })
    }
    return { head, writes }
  } catch (error) {
    if (error instanceof WireError || error instanceof SyntaxError) throw damagedError(name, error.message, error)
    throw error
  }
}
