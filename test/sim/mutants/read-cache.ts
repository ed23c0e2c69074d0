import type { Mutant } from './index.ts'

const FOLDER = 'lib/replicator/read-cache'
const MODEL = 'test/unit/replicator/read-cache/model.test.ts'
const NODES = 'test/unit/replicator/read-cache/cache.test.ts'
const SPANS = 'test/unit/replicator/read-cache/spans.test.ts'

const inModel = (name: string, file: string, find: string, replace: string): Mutant =>
  ({ name: `read cache: ${name}`, file: `${FOLDER}/${file}.ts`, find, replace, test: MODEL })

/** One or more for each rule under "Spans" in `spec/read-cache.md` that guards a result. */
const spanMutants: readonly Mutant[] = [
  // A span holds every key between its bounds.
  inModel('a full result covers its whole range', 'span-loader', 'entries.length === query.limit ? entries.at(-1) : undefined', 'entries[-1]'),
  inModel('a span leaves out a loaded key that it cannot hold', 'span-loader', 'if (!isCacheableKey(key)) return -1', 'if (!isCacheableKey(key)) continue'),
  inModel('a span leaves out a written key that it cannot hold', 'span-table', 'if (!isCacheableKey(text)) return this.drop(span)', 'if (!isCacheableKey(text)) return'),
  inModel('a read steps over a gap between spans', 'span-table', 'if (hasGap) return false', ''),
  inModel('an entry without its value is returned', 'span-reads', 'if (textLength < 0) return Infinity', ''),
  inModel('a count includes the excepted keys', 'span-table', 'count -= Math.max(0,', 'count -= Math.min(0,'),
  // Only a complete read is kept.
  inModel('a read that stopped early is kept', 'span-loader', 'progress.isComplete && entries.length === progress.count', 'entries.length === progress.count'),
  inModel('a read that its caller has cut is kept', 'span-loader', 'progress.isComplete && entries.length === progress.count', 'progress.isComplete'),
  inModel('a read at its limit counts as checked', 'checked-iterator', '(await _nextv.call(inner, 1, options)).length === 0', 'true'),
  // Writes leave holes.
  inModel('a load ignores the writes that overtook it', 'span-loader', 'gte = successorOf(hole)', ''),
  inModel('a load ignores the writes in flight at its start', 'written-keys', 'this.#inFlight.values().next().value ?? this.#end', 'this.#end'),
  inModel('a load is kept after the ring has overflowed', 'written-keys', 'if (this.#end - mark > KEYS_MAX) return null', ''),
  inModel('a load is kept although the ring lacks a key', 'written-keys', 'if (mark < this.#completeFrom) return null', ''),
  inModel('a load is kept across a reset', 'span-loader', 'this.#written.forget()', ''),
  // Splits and merges.
  inModel('the upper half of a split span shows a write early', 'span-table', 'if (Array.isArray(span.awaits)) upper.claim(span.awaits)', ''),
  inModel('a merge shows a write early', 'span-table', 'if (span.awaits !== null) return false', ''),
  // The pool may drop any span.
  inModel(
    'a span enters the pool before the list', 'span-table',
    'this.#list.add(span)\n    this.#pool.add(span, sizeOf(span), 1 + span.entries.length)',
    'this.#pool.add(span, sizeOf(span), 1 + span.entries.length)\n    this.#list.add(span)'
  ),
  // The read beyond a bound.
  inModel('the span beyond a bound includes the next key', 'span-loader', 'copyId(next.slice(0, KEY_LENGTH_MAX))', 'successorOf(next)'),
  // Joins.
  inModel('rows are joined a step after their entries', 'span-reads', 'const rowsWait =', 'await this.#pacer.resolve(await this.#getRows([], query))\n    const rowsWait ='),
  inModel("an entry's pointer is followed under another prefix", 'joins', ' || entry.rowPrefix !== number', ''),
  inModel('a pass outlasts a change of the first key', 'joins', 'items?.[0].since ?? 0', '0'),
  inModel('a pass counts for another test', 'joins', 'entry.passedTest === test.name', 'entry.passedTest !== null'),
  inModel('the read of an old snapshot is kept', 'span-reads', 'if (version !== state.version) return undefined', ''),
  {
    name: "read cache: a range ignores a snapshot's unapplied writes",
    file: `${FOLDER}/span-reads.ts`,
    find: 'snapshot === undefined || unapplied.overlayOf({ snapshot }) === null',
    replace: 'true',
    test: 'test/unit/replicator/read-cache/remote.test.ts'
  },
  {
    name: 'read cache: a read with a byte limit loads all its rows',
    file: `${FOLDER}/span-reads.ts`,
    find: 'query.byteLimit === undefined ? await this.#getRows(entries, query) : undefined',
    replace: 'await this.#getRows(entries, query)',
    test: SPANS
  },
  {
    name: 'read cache: one load fills any number of gaps',
    file: `${FOLDER}/span-table.ts`,
    find: ' && added < spansMax',
    replace: '',
    test: SPANS
  },
  {
    name: 'read cache: each running count collects a quarter of the pool',
    file: `${FOLDER}/span-loader.ts`,
    find: 'this.#bytesMax - this.#pool.collectedBytes',
    replace: 'this.#bytesMax - collected.bytes',
    test: 'test/unit/replicator/read-cache/memory.test.ts'
  }
]

export const readCacheMutants: readonly Mutant[] = [
  {
    name: 'read cache: a deletion leaves the value',
    file: 'lib/database/store-batch.ts',
    find: 'this.#cached?.add(key, value)',
    replace: 'if (value !== null) this.#cached?.add(key, value)',
    test: NODES
  },
  {
    name: 'read cache: the end of a large batch is not announced',
    file: 'lib/database/store-batch.ts',
    find: 'this.#cached?.add(key, value)',
    replace: 'if (this.#chained === null) this.#cached?.add(key, value)',
    test: NODES
  },
  {
    name: 'read cache: a page ignores pending writes',
    file: `${FOLDER}/span-reads.ts`,
    find: 'gate.passes ? null : gate.waitForRange(boundsOf(ids))',
    replace: 'null',
    test: NODES
  },
  {
    name: "read cache: a page ignores its rows' pending writes",
    file: `${FOLDER}/span-reads.ts`,
    find: 'gate.passes ? null : gate.waitForHashes(items.map(({ logHash }) => logHash))',
    replace: 'null',
    test: NODES
  },
  {
    name: 'read cache: a changed row counts as checked',
    file: `${FOLDER}/joins.ts`,
    find: 'Math.max(firstSince, row?.since ?? 0)',
    replace: 'firstSince',
    test: NODES
  },
  {
    name: 'read cache: a value is added while its key is being written',
    file: `${FOLDER}/read-cache.ts`,
    find: 'if (this.#written.mayHave(hash)) return false',
    replace: '',
    test: MODEL
  },
  {
    name: 'read cache: an old snapshot gets a newer value',
    file: `${FOLDER}/item.ts`,
    find: ' && this.since <= version',
    replace: '',
    test: MODEL
  },
  {
    name: 'read cache: a write leaves a range unchanged',
    file: `${FOLDER}/span-loader.ts`,
    find: 'this.#spans.onWrite(changes, id, key, value)',
    replace: '',
    test: MODEL
  },
  {
    name: 'read cache: of two concurrent writes, the one that began last wins',
    file: `${FOLDER}/item.ts`,
    find: 'if (this.awaits !== null && this.awaits !== LOADING) return false',
    replace: '',
    test: MODEL
  },
  ...spanMutants
]
