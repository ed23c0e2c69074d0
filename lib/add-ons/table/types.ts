/** The public types of tables. */
import type { TransactionOptions } from '../../replicator/transactions/call.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'

/** What a schema says about one mistake in a row. */
export interface Issue {
  readonly message: string
  readonly path?: ReadonlyArray<PropertyKey | { readonly key: PropertyKey }> | undefined
}

export type Validation<Output> =
  { readonly value: Output, readonly issues?: undefined } | { readonly issues: readonly Issue[] }

/** The part of Standard Schema that a table uses. The schemas of zod, valibot and arktype have it. */
export interface Schema<Input = any, Output = Input> {
  readonly '~standard': {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>
    readonly types?: { readonly input: Input, readonly output: Output } | undefined
  }
}

/** A value after `JSON.stringify()` and `JSON.parse()`: a `Date` is a string. */
export type Stored<Value> = 0 extends 1 & Value ? any
  : Value extends { toJSON (): infer Json } ? Json
    : Value extends string | number | boolean | null | undefined ? Value
      : Value extends ReadonlyArray<infer Item> ? Array<Stored<Item>>
        : Value extends object ? { [Name in keyof Value]: Stored<Value[Name]> } : Value

/** The value of one field in an index. */
export type Term = string | number | boolean | null

/** The paths of a row's fields that hold a term or an array, such as `'address.city'`, up to four names deep. */
export type Path<Row, Depth extends unknown[] = []> = Depth['length'] extends 4 ? never
  : Row extends object
    ? {
        [Name in keyof Row & string]-?: unknown extends Row[Name] ? Name | `${Name}.${string}`
          : NonNullable<Row[Name]> extends Term | readonly unknown[] ? Name
            : `${Name}.${Path<NonNullable<Row[Name]>, [...Depth, 0]>}`
      }[keyof Row & string]
    : never

type ValueAt<Row, Field> = Row extends unknown
  ? Field extends keyof Row ? Row[Field]
    : Field extends `${infer Name}.${infer Rest}` ? Name extends keyof Row ? ValueAt<Row[Name], Rest> : never : never
  : never

type TermOf<Value> = unknown extends Value ? Term | Date
  : Value extends ReadonlyArray<infer Item> ? TermOf<Item>
    : Value extends Term ? string extends Value ? Value | Date : Value : never

/** `0 extends 1 & Fields` holds for `any`, as in the type `Table` without arguments, which takes all terms. */
type Terms<Row, Fields> = 0 extends 1 & Fields ? ReadonlyArray<Term | Date>
  : { readonly [At in keyof Fields]: TermOf<ValueAt<Row, Fields[At]>> }

/** A tuple, and each of its beginnings. */
type Prefixes<Tuple> = Tuple extends readonly [...infer Head, unknown] ? Tuple | Prefixes<Readonly<Head>> : Tuple

/** The fields of an index, alone or with its options. */
export type IndexOptions<Row = any> = ReadonlyArray<Path<Row>> | {
  readonly fields: ReadonlyArray<Path<Row>>
  /**
   * No two rows may have the same values in these fields, unless one of the values is `null`.
   * @defaultValue `false`
   */
  readonly unique?: boolean | undefined
  /** One of the fields, which holds an array: the row is in the index once for each distinct element. */
  readonly each?: Path<Row> | undefined
}

export type KeyFields<Row = any> = ReadonlyArray<Path<Row>> | undefined

/** The values of the key's fields. One value needs no array. A table without `key` has plain strings. */
export type Key<Row, Fields> = 0 extends 1 & Fields ? Terms<Row, Fields> | Term | Date
  : Fields extends readonly [infer Only] ? Terms<Row, Fields> | TermOf<ValueAt<Row, Only>>
    : Fields extends readonly unknown[] ? Terms<Row, Fields> : string

/** The first values of a key. */
export type KeyPrefix<Row, Fields> = Fields extends readonly unknown[] ? Prefixes<Terms<Row, Fields>> : readonly []

/** The fields of the index with this name. `'primary'` names the key. */
export type FieldsOf<Fields, Indexes, Name> = Name extends keyof Indexes
  ? Indexes[Name] extends { readonly fields: infer Listed } ? Listed : Indexes[Name]
  : Fields extends readonly unknown[] ? Fields : readonly []

export interface TableOptions<Input, Output, Fields, Indexes> {
  /** Checks each row that is written, and gives the table its types. */
  readonly schema?: Schema<Input, Output> | undefined
  /** The fields that identify a row: strings or integers. Without it, `insert()` and `put()` take the option `key`. */
  readonly key?: Fields
  readonly indexes?: Indexes
}

export interface ReadOptions {
  /** The transaction that this call is a part of. Await the call before its function returns. */
  tx?: Transaction | undefined
}

/** The options of `transaction()` apply to a write without `tx`. */
export interface DelOptions extends ReadOptions, TransactionOptions {}

export interface UpdateOptions extends DelOptions {
  /** The row and its entries expire after this time; never with `null`. Without it, the row keeps its deadline. */
  ttlMs?: number | null | undefined
}

export interface PutOptions extends DelOptions {
  /** The row and its entries expire after this time. */
  ttlMs?: number | undefined
  /** The row's key, in a table that has no `key` fields. */
  key?: string | undefined
}

type Bound<Row, Fields> = 0 extends 1 & Fields ? Term | Date
  : Fields extends readonly [] ? string
    : Fields extends readonly unknown[] ? TermOf<ValueAt<Row, Fields[number]>> : never

export interface CountQuery<Row = any, Fields = readonly string[]> extends ReadOptions {
  /** The values of the first fields. The bounds apply to the next field. */
  eq?: Prefixes<Terms<Row, Fields>> | undefined
  gt?: Bound<Row, Fields> | undefined
  gte?: Bound<Row, Fields> | undefined
  lt?: Bound<Row, Fields> | undefined
  lte?: Bound<Row, Fields> | undefined
  /** @defaultValue 100 for `find()`, which takes at most 10,000; otherwise no limit */
  limit?: number | undefined
}

export interface Query<Row = any, Fields = readonly string[]> extends CountQuery<Row, Fields> {
  reverse?: boolean | undefined
  /** The `cursor` of the previous page. */
  after?: string | null | undefined
}

export type Page<Row, Fields = readonly string[]> = {
  rows: Row[]
  /** Pass it as `after` to get the next page; `undefined` on the last one. */
  cursor: string | undefined
} & (Fields extends undefined ? { keys: string[] } : unknown)

export interface Progress {
  readonly index: string
  /** How many rows all processes together have scanned. */
  readonly rows: number
  readonly ready: boolean
}

export interface ReadyOptions {
  /** Stops this process's part in the build. A later `ready()` continues it. */
  signal?: AbortSignal | undefined
  onProgress?: ((progress: Progress) => void) | undefined
}

export interface IndexStatus {
  readonly name: string
  readonly fields: readonly string[]
  readonly unique: boolean
  readonly each: string | undefined
  readonly ready: boolean
  /** How many rows its build has scanned; `undefined` once it is ready. */
  readonly rows: number | undefined
}

/** Two rows with the same values in a unique index. */
export interface Duplicate {
  readonly index: string
  readonly values: readonly Term[]
  /** The keys of the rows in the sublevel. */
  readonly keys: readonly [string, string]
}

export interface CheckOptions {
  /** @defaultValue `true` */
  repair?: boolean | undefined
  signal?: AbortSignal | undefined
}

export interface CheckReport {
  rows: number
  /** Entries that a row lacked, or that had another deadline than their row. */
  missing: number
  /** Entries that matched no row. */
  stale: number
  /** Not repaired: change or delete one row of each pair, and check again. At most 100 are listed. */
  duplicates: Duplicate[]
  /** Not repaired: the keys of values that are no JSON objects, lie under the wrong key, or are too long to index. */
  invalid: string[]
}
