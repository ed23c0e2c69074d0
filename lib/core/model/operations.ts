/** 32-bit FNV-1a. The result is signed, also that of no bytes. */
function hashBytes (bytes: Uint8Array, start: number, end: number): number {
  let hash = 0x811c9dc5 | 0
  for (let i = start; i < end; i++) hash = Math.imul(hash ^ (bytes[i] as number), 0x01000193)
  return hash
}

/** Collisions are safe: they only cause a needless wait or a false conflict. */
export function hashKey (key: Uint8Array): number {
  // Use `length` everywhere: V8 does not inline `byteLength`.
  return hashBytes(key, 0, key.length)
}

/**
 * A cursor over a write's encoded operations (see `spec/wire.md`, "Operations"). It allocates nothing per operation.
 * Untrusted input must pass `checkOperations` first.
 */
export class Operations {
  readonly body: Uint8Array
  readonly count: number
  isPut = false
  /** The current put's TTL; 0 if none. From level 2 on. */
  ttlMs = 0
  /** Whether the current put is ephemeral: its key ends with the writer's incarnation. From level 2 on. */
  isOwned = false
  /** The offsets of the current key and value in `body`. */
  keyStart = 0
  keyEnd = 0
  valueStart = 0
  valueEnd = 0
  end = 0
  #buffer: ArrayBufferLike | null = null
  #offset = 0

  constructor (body: Uint8Array) {
    this.body = body
    this.count = this.#length()
  }

  /** Advances to the next operation. Returns false at the end. */
  next (): boolean {
    if (this.end >= this.body.length) return false
    const type = this.body[this.end++] as number
    this.isPut = type !== 0
    const keyLength = this.#length()
    this.keyStart = this.end
    this.keyEnd = this.valueStart = this.end += keyLength
    if (this.isPut) {
      const valueLength = this.#length()
      this.valueStart = this.end
      this.valueEnd = this.end += valueLength
      this.ttlMs = type === 2 ? this.#duration() : 0
      this.isOwned = type === 3
    }
    return true
  }

  /** Shares memory with `body`, as does `value`. */
  get key (): Uint8Array {
    return this.#view(this.keyStart, this.keyEnd)
  }

  /** Equals `hashKey(this.key)`, without allocating. */
  get keyHash (): number {
    return hashBytes(this.body, this.keyStart, this.keyEnd)
  }

  /** Compares the current key with `key`, without allocating. */
  hasKey (key: Uint8Array): boolean {
    const { body, keyStart } = this
    if (this.keyEnd - keyStart !== key.length) return false
    // From the end, because keys often share a prefix.
    for (let i = key.length - 1; i >= 0; i--) if (body[keyStart + i] !== key[i]) return false
    return true
  }

  get value (): Uint8Array {
    return this.#view(this.valueStart, this.valueEnd)
  }

  /** Faster than `subarray()`, especially on a Buffer. */
  #view (start: number, end: number): Uint8Array {
    if (this.#buffer === null) {
      // Cache both, because these getters are slow in V8.
      this.#buffer = this.body.buffer
      this.#offset = this.body.byteOffset
    }
    return new Uint8Array(this.#buffer, this.#offset + start, end - start)
  }

  #duration (): number {
    let duration = 0
    for (let factor = 1; ; factor *= 128) {
      const byte = this.body[this.end++] as number
      duration += (byte & 0x7f) * factor
      if (byte < 0x80) return duration
    }
  }

  /** Reads a varint below 2^28, which bounds all lengths in a write. */
  #length (): number {
    let byte = this.body[this.end++] as number
    let length = byte & 0x7f
    for (let shift = 7; byte > 0x7f; shift += 7) {
      byte = this.body[this.end++] as number
      length |= (byte & 0x7f) << shift
    }
    return length
  }
}

export function touches (body: Uint8Array, matches: (key: Uint8Array) => boolean): boolean {
  const operations = new Operations(body)
  while (operations.next()) if (matches(operations.key)) return true
  return false
}

/** The body of a write that deletes these keys. */
export function deletionOf (keys: readonly Uint8Array[]): Uint8Array {
  const body = new BodyWriter(keys.reduce((length, key) => length + key.length + 6, 5), keys.length)
  for (const key of keys) body.del(key)
  return body.bytes
}

/** Copies a write with new TTLs, given by operation index. An expired put becomes a deletion. */
export function withTtls (original: Uint8Array, ttlOf: ReadonlyMap<number, number>): Uint8Array {
  const operations = new Operations(original)
  const body = new BodyWriter(original.length + 8 * ttlOf.size, operations.count)
  for (let index = 0, start = operations.end; operations.next(); index++, start = operations.end) {
    const ttlMs = operations.isPut && operations.ttlMs > 0 ? ttlOf.get(index) : undefined
    if (ttlMs !== undefined && ttlMs < 1) body.del(operations.key)
    else body.raw(original.subarray(start, ttlMs === undefined ? operations.end : operations.valueEnd))
    if (ttlMs !== undefined && ttlMs >= 1) body.varint(ttlMs)
  }
  return body.bytes
}

class BodyWriter {
  readonly #body: Uint8Array
  #end = 0

  constructor (bytesMax: number, count: number) {
    this.#body = new Uint8Array(bytesMax)
    this.varint(count)
  }

  get bytes (): Uint8Array { return this.#body.subarray(0, this.#end) }

  del (key: Uint8Array): void {
    this.varint(0)
    this.varint(key.length)
    this.raw(key)
  }

  raw (bytes: Uint8Array): void {
    this.#body.set(bytes, this.#end)
    this.#end += bytes.length
  }

  varint (value: number): void {
    for (; value > 0x7f; value = Math.floor(value / 0x80)) this.#body[this.#end++] = (value % 0x80) | 0x80
    this.#body[this.#end++] = value
  }
}
