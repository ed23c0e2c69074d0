/**
 * The differences between the last release and the working tree that are no break, because they correct a wrong result.
 * An entry that no program meets fails the check, so the list is emptied when a release is pinned.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Difference } from './compare.ts'

export interface Accepted {
  /** The wrong result of the last release. */
  readonly corrects: string
  /** Matches the code of the step. */
  readonly step: RegExp
  /** The parts of the step that may differ. */
  readonly parts: readonly string[]
  /** True only if the release has that wrong result, and the working tree has the right one. */
  readonly when: (difference: Difference) => boolean
}

export const accepted: readonly Accepted[] = [
  {
    corrects: 'After a conflict, delMany() with a filter resolved while matching rows were left.',
    step: /beside\(.*delMany\("primary", \{ filter/,
    parts: ['result.deleted', 'result.left'],
    when ({ history, hasGoneBack }) {
      const { older: { result: older }, newer: { result: newer } } = history.at(-1)!
      return older.deleted + older.left === newer.deleted + newer.left && (newer.left === 0 || hasGoneBack)
    }
  },
  {
    corrects: 'dead() listed earlier deaths under the id of the latest, so a clean-up of old deaths deleted a new one.',
    step: /shown\(\w+\.jobs\.dead\(/,
    parts: ['result'],
    when (difference) {
      const { code, older, newer } = difference
      const ids = newer.map(({ id }: any) => id)
      const others = (jobs: any[]): unknown[] => jobs.filter(({ id }) => !failedAgain(difference).has(id))
      // A page that began with such an id now begins with the next.
      const isPage = code.includes('limit: 1') && others(older).length === 0
      // After going back, the release lists the further deaths that it has stored itself, but no others.
      const isShorter = difference.hasGoneBack && newer.every((job: any) => older.some((each: any) => isDeepStrictEqual(each, job))) &&
        older.every(({ id }: any) => isDeepStrictEqual(...[older, newer].map(jobs => jobs.findLast((job: any) => job.id === id)) as [any, any]))
      return (new Set(ids).size === ids.length || isShorter) && failedAgain(difference).size > 0 &&
        (isPage || isDeepStrictEqual(others(older), others(newer)))
    }
  },
  {
    corrects: 'After revive(id), the earlier deaths of that id ran too, so an old payload ran after a newer one.',
    step: /revive\((job\.id|"\w")\).*work\(/,
    parts: ['ran', 'result.sent', 'groups'],
    when (difference) {
      const { older = {}, newer = {} } = difference
      if (difference.part === 'groups') {
        // The groups lack exactly the payloads that have not run. The part `ran` checks which those are.
        const ran = Object.values<any[]>(difference.history.at(-1)!.newer.ran ?? {}).flat().map(({ payload }) => payload)
        return Object.keys({ ...older, ...newer }).every(group =>
          isDeepStrictEqual((older[group] ?? []).filter((payload: number) => ran.includes(payload)), newer[group] ?? []))
      }
      return Object.keys({ ...older, ...newer }).every(id => {
        const [before = [], now = []] = [older[id], newer[id]]
        return isDeepStrictEqual(failedAgain(difference).has(id) ? before.slice(0, now.length) : before, now)
      })
    }
  },
  {
    corrects: 'After revive(id), the earlier deaths of that id were counted, and dead() led loops to them. They now stay, and count when it dies again.',
    step: /^counts|^\w+\.jobs\.deleteDead\("\w"\)$/,
    parts: ['result', 'result.dead'],
    when (difference) {
      const { code, part, older, newer, history } = difference
      const left = leftByRevivals(history)
      if (part === 'result.dead') return newer < older ? failedAgain(difference).size > 0 : newer - older <= left.length
      return older === false && newer === true && left.some(id => code.includes(`"${id}"`))
    }
  },
  {
    corrects: 'After two kills of their worker, jobs ran one at a time.',
    step: /kills: 2/,
    parts: ['result.mostAtOnce'],
    when: ({ older, newer }) => older === 1 && newer > 1
  },
  {
    corrects: 'get() gave a death that a success had followed.',
    step: /shown\((\w+\.)?jobs\.get\(/,
    parts: ['result', 'result.state', 'result.payload', 'result.attempts', 'result.error', 'result.group'],
    when ({ history }) {
      const { older: { result: older }, newer: { result: newer } } = history.at(-1)!
      if (older?.state !== 'dead' || (newer !== undefined && newer.state !== 'done')) return false
      // The job that has last run under this id has another payload.
      return history.flatMap(({ newer: { ran } }) => ran?.[older.id] ?? []).at(-1)?.payload !== older.payload
    }
  },
  inOwnQueue('own id', 'Two jobs could wait under one id, if add() had generated it.', true, false),
  inOwnQueue('replaced retry', 'The rest of a group overtook the job that had replaced its first one.', [1, 2, 3], [1, 3, 2]),
  inOwnQueue('failing onDead', 'A job that would never run again kept a new one with its id out.', false, true),
  inOwnQueue('late group', 'A group whose first job held up the others was not late.', false, true),
  {
    corrects: 'A transaction that had lost to other writes on a healthy cluster rejected with LEVEL_TIMEOUT.',
    step: /^overload/,
    parts: ['result.usualCode'],
    when: ({ older, newer }) => older === 'LEVEL_TIMEOUT' && newer === 'LEVEL_CONFLICT'
  },
  {
    corrects: 'A slow function of a client ran more than twice under contention.',
    step: /usually\(\(\) => counted\((client|other)/,
    parts: ['result.usuallyRunsTwiceAtMost'],
    when: ({ newer }) => newer === true
  }
]

function inOwnQueue (name: string, corrects: string, wrong: unknown, right: unknown): Accepted {
  const step = new RegExp(`^inOwnQueue\\("${name}"`)
  return { corrects, step, parts: ['result'], when: ({ older, newer }) => isDeepStrictEqual([older, newer], [wrong, right]) }
}

/** The ids under which more than one payload has failed. */
function failedAgain ({ history }: Difference): Set<string> {
  return new Set([...failedPayloads(history)].filter(([, { size }]) => size > 1).map(([id]) => id))
}

/** An id for each earlier death that a revival of that id may have left. */
function leftByRevivals (history: Difference['history']): string[] {
  return [...failedPayloads(history).keys()].flatMap(id => {
    const last = history.map(({ code }) => code.includes(`revive("${id}")`) || code.includes('revive(job.id)')).lastIndexOf(true)
    return [...failedPayloads(history.slice(0, Math.max(0, last))).get(id) ?? []].slice(1).map(() => id)
  })
}

function failedPayloads (history: Difference['history']): Map<string, Set<number>> {
  const payloads = new Map<string, Set<number>>()
  for (const { older: { ran = {}, failures, otherFailures } } of history) {
    for (const id of Object.keys({ ...failures, ...otherFailures })) {
      payloads.set(id, new Set([...payloads.get(id) ?? [], ...(ran[id] ?? []).map(({ payload }: any) => payload)]))
    }
  }
  return payloads
}

export function isAcceptedBy ({ step, parts, when }: Accepted, difference: Difference): boolean {
  return step.test(difference.code) && parts.includes(difference.part) && when(difference)
}
