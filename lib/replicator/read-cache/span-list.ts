import { countWhile, skipWhile } from '../../base/binary-search.ts'
import type { Span } from './span.ts'

/** A chunk of more spans is split. */
const CHUNK_SPANS_MAX = 256

/**
 * Spans that do not overlap, in the order of their keys. One step may add or drop thousands, and each change of a
 * single array would move all that follow. So they are kept in chunks, none of which is empty.
 */
export class SpanList {
  size = 0
  readonly #chunks: Span[][] = []

  /** The first span that ends after this id. */
  from (id: string): Span | undefined {
    const chunk = this.#chunks[this.#chunkIndexOf(id)]
    return chunk?.[indexOf(chunk, id)]
  }

  /** The last span that begins before this id. */
  before (id: string): Span | undefined {
    const chunk = this.#chunks[countWhile(this.#chunks, spans => (spans[0] as Span).gte < id) - 1]
    return chunk?.[countWhile(chunk, span => span.gte < id) - 1]
  }

  /** Picks a span of a list that is not empty. */
  pick (hash: number): Span {
    const chunk = this.#chunks[hash % this.#chunks.length] as Span[]
    return chunk[Math.floor(hash / this.#chunks.length) % chunk.length] as Span
  }

  add (span: Span): void {
    if (this.size++ === 0) this.#chunks.push([])
    const at = this.#chunkIndexOf(span.gte)
    const chunk = this.#chunks[at] as Span[]
    chunk.splice(indexOf(chunk, span.gte), 0, span)
    if (chunk.length > CHUNK_SPANS_MAX) this.#chunks.splice(at + 1, 0, chunk.splice(chunk.length >> 1))
  }

  /** The list must have the span. */
  delete (span: Span): void {
    this.size--
    const at = this.#chunkIndexOf(span.gte)
    const chunk = this.#chunks[at] as Span[]
    chunk.splice(indexOf(chunk, span.gte), 1)
    if (chunk.length === 0) this.#chunks.splice(at, 1)
  }

  /** Empties the list, and returns its spans. */
  takeAll (): Span[] {
    this.size = 0
    return this.#chunks.splice(0).flat()
  }

  /** The index of the first chunk that ends after this id, or else of the last one. */
  #chunkIndexOf (id: string): number {
    const chunks = this.#chunks
    return skipWhile(0, chunks.length - 1, at => ((chunks[at] as Span[]).at(-1) as Span).lt <= id)
  }
}

/** The index of the first span that ends after this id. */
function indexOf (spans: readonly Span[], id: string): number {
  return countWhile(spans, span => span.lt <= id)
}
