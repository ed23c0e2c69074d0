import type { Mutant } from './index.ts'

export const httpMutants: readonly Mutant[] = [
  {
    name: 'http: a write whose outcome is unknown gets a 4xx',
    file: 'lib/base/http-status.ts',
    find: "outcome === 'unknown' ? 503",
    replace: "outcome === 'unknown' ? 409",
    test: 'test/unit/base/http-status.test.ts'
  },
  {
    name: 'http: an HTTP range excludes its bound lte',
    file: 'lib/add-ons/http-api/scope.ts',
    find: 'stored(lt, next(lte))',
    replace: 'stored(lt, lte)',
    test: 'test/unit/add-ons/http-api/data-tokens.test.ts'
  },
  {
    name: "http: an empty prefix deletes all keys without 'all'",
    file: 'lib/add-ons/http-api/scope.ts',
    find: 'key !== undefined && key.length > 0',
    replace: 'key !== undefined',
    test: 'test/unit/add-ons/http-api/admin.test.ts'
  },
  {
    name: 'http: the write route shares idempotency keys between sublevels',
    file: 'lib/add-ons/http-api/write-route.ts',
    find: 'root.idempotencyKey(fields.idempotencyKey)',
    replace: 'fields.idempotencyKey',
    test: 'test/unit/add-ons/http-api/data-tokens.test.ts'
  },
  {
    name: 'http: a suspended HTTP scan repeats its last entry',
    file: 'lib/add-ons/http-api/range-reader.ts',
    find: '{ gt: entry[0] }',
    replace: '{ gte: entry[0] }',
    test: 'test/unit/add-ons/http-api/http-limits.test.ts'
  },
  {
    name: 'http: conditions load their values outside the read budget',
    file: 'lib/add-ons/http-api/conditions.ts',
    find: 'await readOne(reads, async () => {',
    replace: 'await Promise.resolve().then(async () => {',
    test: 'test/unit/add-ons/serve/loads.test.ts'
  },
  {
    name: 'http: the steps of many conditions do not grow',
    file: 'lib/add-ons/http-api/value-steps.ts',
    find: 'Math.min(LONG_STEP_KEYS, GROWTH * start)',
    replace: '0',
    test: 'test/unit/add-ons/serve/loads.test.ts'
  },
  {
    name: 'http: other sites may frame the data page',
    file: 'lib/add-ons/data-page/document.ts',
    find: " frame-ancestors 'none';",
    replace: '',
    test: 'test/unit/add-ons/data-page/data-page.test.ts'
  },
  {
    name: "http: 'Retry all' skips the last dead job",
    file: 'lib/add-ons/data-page/client/latest-dead-letters.ts',
    find: 'after === null ? undefined : -1',
    replace: '-1',
    test: 'test/unit/add-ons/data-page/data-page.test.ts'
  },
  {
    name: 'http: a scan of several pieces exceeds its limit',
    file: 'lib/add-ons/http-api/data-routes.ts',
    find: 'reads.run(() => read(left), reader)',
    replace: 'reads.run(() => read(limit), reader)',
    test: 'test/unit/add-ons/http-api/scan-limit.test.ts'
  }
]
