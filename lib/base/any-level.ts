import type { AbstractLevel } from 'abstract-level'

/**
 * Any abstract-level database. `hooks` is `any`, because TypeScript's deep comparison of hooks makes `ClassicLevel`
 * assignable to `AbstractLevel` or not, depending on what it compared before.
 */
export interface AnyLevel<K = any, V = any> extends AbstractLevel<any, K, V> {
  hooks: any
}
