/**
 * The one list of the documented differences between the paths of a call. Any other difference fails the tests of this
 * folder. So does an entry that never occurs: each test checks the entries that name its paths.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Outcome } from './database-runner.ts'

export interface Difference {
  /** The paths on which the call differs from the reference. */
  paths: string[]
  method: string
  why: string
  /** The page and the anchor that document the difference. */
  page: string
  /** Whether this entry explains that a step saw `seen` on one of its paths, and `reference` on the reference. */
  applies (step: any, reference: any, seen: any): boolean
}

/** Whether each result of a step on a database is that of the reference, or has one of these errors. */
function failsWith (errors: RegExp, reference: Outcome, seen: Outcome): boolean {
  return seen.results.every((result, i) => result === reference.results[i] || errors.test(result)) &&
    seen.results.some(result => errors.test(result))
}

/** Whether a function has committed, although the thousands of large values of its only step are too many for the reference. */
function commitsBeyondLimit ({ steps }: any, reference: any, seen: any): boolean {
  return reference.outcome === 'LEVEL_TOO_LARGE' && seen.outcome === 'committed' &&
    steps.length === 1 && steps[0].calls * 9000 > 16 * 2 ** 20 && steps[0].code.includes('.repeat(9000)')
}

export const differences: Difference[] = [
  // The calls of a database.
  {
    paths: ['client'],
    method: 'getSync',
    why: 'A client has no data of its own.',
    page: 'docs/reference/client.md#what-differs-from-a-node',
    applies: (step, reference, seen) => step.method === 'getSync' && failsWith(/^LEVEL_NOT_SUPPORTED$/, reference, seen)
  },
  {
    paths: ['client'],
    method: 'iterator',
    why: 'A node keeps 1,280 iterators and snapshots for a client. It frees those at their end, which then cannot seek.',
    page: 'docs/reference/limits.md#each-client',
    applies: (step, reference, seen) =>
      (reference.unfinished > 1280 && failsWith(/LEVEL_QUEUE_FULL|LEVEL_SNAPSHOT_LOST/, reference, seen)) ||
      (reference.unclosed > 1280 && reference.hasSought && failsWith(/LEVEL_SNAPSHOT_LOST/, reference, seen))
  },
  {
    paths: ['page'],
    method: 'getSync',
    why: 'IndexedDB has no synchronous reads.',
    page: 'docs/browsers.md#differences-from-nodejs',
    applies: (step, reference, seen) => step.method === 'getSync' && failsWith(/^LEVEL_NOT_SUPPORTED$/, reference, seen)
  },
  {
    paths: ['page'],
    method: 'snapshot',
    why: 'browser-level has no explicit snapshots.',
    page: 'docs/browsers.md#differences-from-nodejs',
    applies: (step, reference, seen) => step.method === 'snapshot'
      ? failsWith(/^LEVEL_NOT_SUPPORTED$/, reference, seen)
      : failsWith(/^NotOpenedError$/, reference, seen)
  },
  {
    paths: ['page'],
    method: 'iterator',
    why: 'An iterator of browser-level sees later writes.',
    page: 'docs/browsers.md#differences-from-nodejs',
    applies: (_step, reference) => reference.isOutdated
  },

  // The calls of a transaction. A step may also be the `outcome` or the `data` of a function, and has all its `steps`.
  {
    paths: ['transaction on a client', 'chain on a client', 'lone results on a client', 'shared results on a client'],
    method: 'tx.iterator',
    why: 'A node keeps 1,280 unfinished iterators for a client, also those of its transactions.',
    page: 'docs/reference/limits.md#each-client',
    applies: ({ method, index, steps: [step] }, reference, seen) => step.calls > 1280 && /^tx\..*\.nextv?\(1?\)$/.test(step.code) &&
      (method === 'outcome'
        ? seen.outcome === 'LEVEL_QUEUE_FULL'
        : seen.steps[index]?.every((result: any, i: number) =>
          result?.error === 'LEVEL_QUEUE_FULL' || isDeepStrictEqual(result, reference.steps[index][i])))
  },
  {
    paths: ['transaction on a client', 'chain on a client', 'lone results on a client', 'shared results on a client', 'mutator on a client'],
    method: 'tx.put',
    why: 'A client sends only the last write of each key, so the node does not count the others for its limit.',
    page: 'docs/reference/client.md#what-differs-from-a-node',
    applies: commitsBeyondLimit
  },
  {
    paths: ['server.tx of a mutator'],
    method: 'table.putMany',
    why: 'A live server takes an aborted call for an error that may pass, and lets the page try again.',
    page: 'docs/reference/live.md#mutatorretryms',
    applies: ({ method }, reference, seen) => method === 'outcome' && reference.outcome === 'LEVEL_ABORTED' && seen.outcome === 'RETRIED'
  },
  {
    paths: ['mutator in a page'],
    method: 'mutator.put',
    why: 'A page does not know the limit of the server.',
    page: 'docs/reference/live.md#what-differs-in-the-page',
    applies: commitsBeyondLimit
  },
  {
    paths: ['mutator in a page'],
    method: 'mutator.get',
    why: 'A page has the errors of JavaScript and of the encoding, without a code.',
    page: 'docs/reference/live.md#what-differs-in-the-page',
    applies ({ method, index }, reference, seen) {
      const codes: Record<string, string> = { SyntaxError: 'LEVEL_DECODE_ERROR', TypeError: 'LEVEL_INVALID_KEY' }
      if (method === 'outcome') return codes[seen.outcome] === reference.outcome
      const withCode = (result: any): unknown => result?.error === undefined ? result : { error: codes[result.error] }
      return method === 'mutator.get' && isDeepStrictEqual(seen.steps[index]?.map(withCode), reference.steps[index])
    }
  },
  {
    paths: ['mutator in a page'],
    method: 'mutator.put',
    why: 'In a page, a write without a key or value throws at once, so a mutator that catches the error goes on.',
    page: 'docs/reference/live.md#what-differs-in-the-page',
    applies: ({ method, steps }, reference) => ['outcome', 'data'].includes(method) &&
      /^LEVEL_INVALID_(KEY|VALUE)$/.test(reference.outcome) &&
      steps.some(({ code }: any) => /^tx\.(put|del)\((null|[^,]+, undefined),/.test(code))
  },
  {
    paths: ['mutator in a page'],
    method: 'mutator.put',
    why: 'A page checks conditions when the mutator has returned, so until then it reads a write that will fail.',
    page: 'docs/reference/live.md#what-differs-in-the-page',
    applies: ({ index, steps }, reference, seen) => reference.outcome !== 'committed' && seen.outcome !== 'committed' &&
      index !== undefined && steps.slice(0, index).some(({ code }: any) => /ifAbsent|ifValue/.test(code))
  }
]
