const SLOTS_MIN = 4
/** A table of up to this many slots is kept when it becomes empty, so that a steady load allocates nothing. */
const SLOTS_KEPT = 4096
const noSlots = new Float64Array(0)

/**
 * Maps the 32-bit hashes of keys to numbers other than 0. Unlike a `Map`, it lies outside the heap, which a few
 * megabytes of small operations would otherwise fill. It probes linearly, and is at most three quarters full.
 */
export class HashTable {
  /** Each slot is a hash followed by its value. A slot with the value 0 is free. */
  #slots = noSlots
  #size = 0

  get size (): number { return this.#size }

  /** Returns 0 if the hash has no value. */
  get (hash: number): number {
    return this.#size === 0 ? 0 : this.#slots[this.#find(hash) + 1] as number
  }

  set (hash: number, value: number): void {
    if (8 * this.#size >= 3 * this.#slots.length) this.#grow()
    const at = this.#find(hash)
    if (this.#slots[at + 1] === 0) this.#size++
    this.#slots[at] = hash
    this.#slots[at + 1] = value
  }

  delete (hash: number): void {
    if (this.get(hash) === 0) return
    const slots = this.#slots
    const mask = slots.length - 1
    let free = this.#find(hash)
    // A search ends at a free slot, so each later entry whose search passes this slot moves into it.
    for (let at = (free + 2) & mask; slots[at + 1] !== 0; at = (at + 2) & mask) {
      if (((at - this.#home(slots[at] as number)) & mask) < ((at - free) & mask)) continue
      slots[free] = slots[at] as number
      slots[free + 1] = slots[at + 1] as number
      free = at
    }
    slots[free + 1] = 0
    if (--this.#size === 0 && slots.length > 2 * SLOTS_KEPT) this.clear()
  }

  clear (): void {
    this.#slots = noSlots
    this.#size = 0
  }

  /** The index at which the search for this hash begins (Fibonacci hashing). */
  #home (hash: number): number {
    return (Math.imul(hash, 0x9e3779b1) >>> Math.clz32(this.#slots.length - 1)) & ~1
  }

  /** The index of the slot with this hash, or of the free slot that it would take. */
  #find (hash: number): number {
    const slots = this.#slots
    let at = this.#home(hash)
    while (slots[at + 1] !== 0 && slots[at] !== hash) at = (at + 2) & (slots.length - 1)
    return at
  }

  #grow (): void {
    const slots = this.#slots
    this.#slots = new Float64Array(2 * Math.max(SLOTS_MIN, slots.length))
    this.#size = 0
    for (let at = 0; at < slots.length; at += 2) {
      if (slots[at + 1] !== 0) this.set(slots[at] as number, slots[at + 1] as number)
    }
  }
}
