import type { AbstractLevel } from 'abstract-level'

/**
 * Any database with such keys and values. TypeScript compares the hooks of two classes in such depth that
 * `ClassicLevel` is an `AbstractLevel<any, any, any>` for it or not, depending on what it compared before. So it shall
 * not look at them.
 */
export interface AnyLevel<K = any, V = any> extends AbstractLevel<any, K, V> {
  hooks: any
}
