import { AbstractIterator, AbstractKeyIterator, AbstractValueIterator } from 'abstract-level'
import type { GatedOptions } from './gated-iterator.ts'
import type { Data, PrivateIterator, PrivateLevel, PrivateRangeOptions } from './private-api.ts'
import { GatedIterator } from './gated-iterator.ts'

// abstract-level's types omit the iterators' private API. Its three iterator classes differ only in decoding, so one
// mixin extends them all.
interface BaseIterator {
  close (): Promise<void>
}

type Base = new (db: PrivateLevel, options: PrivateRangeOptions) => BaseIterator
type Derived = new (db: PrivateLevel, options: PrivateRangeOptions, gated: GatedOptions) => PrivateIterator

function derive (Parent: Base): Derived {
  class ReplicaIterator extends Parent {
    readonly #gated: GatedIterator

    constructor (db: PrivateLevel, options: PrivateRangeOptions, gated: GatedOptions) {
      // Opening may throw, so it precedes `super()`, which attaches this iterator to the database.
      const opened = new GatedIterator(gated)
      super(db, options)
      this.#gated = opened
    }

    override close (): Promise<void> {
      this.#gated.onClose()
      return super.close()
    }

    _next (): Promise<unknown> {
      return this.#gated.next()
    }

    _nextv (size: number, options: object): Promise<unknown[]> {
      return this.#gated.nextv(size, options)
    }

    _all (options: object): Promise<unknown[]> {
      return this.#gated.all(options)
    }

    _seek (target: Data, options: object): void {
      this.#gated.seek(target, options)
    }

    _close (): Promise<void> {
      return this.#gated.close()
    }
  }

  return ReplicaIterator as unknown as Derived
}

export const ReplicaEntryIterator = derive(AbstractIterator as unknown as Base)
export const ReplicaKeyIterator = derive(AbstractKeyIterator as unknown as Base)
export const ReplicaValueIterator = derive(AbstractValueIterator as unknown as Base)
