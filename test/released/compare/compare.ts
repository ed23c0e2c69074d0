/** Runs one program on two versions, step by step, and finds where they differ. */
import { inspect, isDeepStrictEqual } from 'node:util'
import type { Settings } from './deployment.ts'
import { Deployment } from './deployment.ts'
import { describeError, idioms, Log, OWN_KEY } from './idioms.ts'
import { generate } from './programs.ts'
import type { Version } from './versions.ts'
import { isAtLeast } from './versions.ts'

export interface Pair {
  readonly older: Version
  readonly newer: Version
}

/** What a step has seen: its `result` or `error`, or that it `hangs`, and the topics of its `Log`. */
export type Seen = Record<string, any>

export interface Played {
  readonly code: string
  readonly older: Seen
  readonly newer: Seen
}

export interface Difference {
  readonly seed: number
  readonly step: number
  readonly code: string
  /** Which part of what the step has seen differs, such as `result.usualCode` or `ran`. */
  readonly part: string
  readonly older: any
  readonly newer: any
  /** Whether the program has gone back from the newer version, so that the older one runs on its data. */
  readonly hasGoneBack: boolean
  /** The steps up to and including this one. */
  readonly history: readonly Played[]
}

export interface Comparison {
  readonly differences: Difference[]
  readonly history: readonly Played[]
}

/** A program ends at the first step that writes and differs, because the two databases may differ from then on. */
export async function compare (pair: Pair, seed: number, print?: (line: string) => void): Promise<Comparison> {
  const { older, newer } = pair
  const { settings, steps } = generate(seed, isAtLeast(newer.number, older.number) ? older.number : newer.number)
  print?.(`seed ${seed}: ${show(settings)}`)
  // The timing differs, so that a version beside itself shows whether a program sees anything that depends on it.
  const onOlder = await start(settings, 2 * seed, { older, newer: older })
  const onNewer = await start(settings, 2 * seed + 1, pair)
  const differences: Difference[] = []
  const history: Played[] = []
  for (const [step, { code, isIndependent }] of steps.entries()) {
    const [expected, actual] = [await onOlder(code), await onNewer(code)]
    history.push({ code, older: expected, newer: actual })
    const hasGoneBack = history.filter(({ code }) => code.startsWith('deploy(')).at(-1)?.code === 'deploy(older)'
    const parts = differingParts(expected, actual)
    print?.(`${step}: ${code}`)
    if (parts.length === 0) print?.(`    both: ${show(expected)}`)
    else for (const [{ name }, seen] of [[older, expected], [newer, actual]] as const) print?.(`    ${name}: ${show(seen)}`)
    differences.push(...parts.map(part => ({ seed, step, code, ...part, hasGoneBack, history: [...history] })))
    if (expected.hangs === true || actual.hangs === true || (parts.length > 0 && !isIndependent)) break
  }
  return { differences, history }
}

export function describe ({ older, newer }: Pair, difference: Difference): string {
  return [
    `Step ${difference.step} of seed ${difference.seed} differs in "${difference.part}": ${difference.code}`,
    `  | with ${older.name}: ${show(difference.older)}`,
    `  | with ${difference.hasGoneBack ? `${older.name} after ` : ''}${newer.name}: ${show(difference.newer)}`
  ].join('\n')
}

/** Starts `versions.newer`, and resolves with a function that runs a step there. */
async function start (settings: Settings, seed: number, versions: Pair): Promise<(code: string) => Promise<Seen>> {
  const deployment = new Deployment(settings, seed)
  const log = new Log()
  deployment.onWrite = (place, operations) => {
    const own = operations.filter(({ key }) => OWN_KEY.test(key)).map(({ type, key, value }) => [type, key, value])
    if (own.length > 0) log.add('events', `write on ${place}`, own)
  }
  const starting = deployment.deploy(versions.newer)
  if (!await deployment.settle(starting)) throw new Error(`The cluster of ${versions.newer.name} does not start`)
  await starting

  const startTimes: number[] = []
  const functions = {
    ...idioms(deployment, log),
    ...versions,
    deploy: (version: Version) => deployment.deploy(version),
    library: () => deployment.version.exports,
    timeOfStep: (step: number) => startTimes[step]
  }
  return async code => {
    const scope = { ...functions, ...deployment.places }
    // eslint-disable-next-line no-new-func
    const step = new Function(...Object.keys(scope), `return async () => (${code})`)(...Object.values(scope))
    const run = async (): Promise<Seen> => {
      // The times of jobs are rounded down too, and a job can die in the millisecond in which its step began.
      startTimes.push(Math.floor(scope.node.process.wall()))
      const seen = await step().then((result: unknown) => ({ result }), (error: unknown) => ({ error: describeError(error) }))
      // Events may follow the result.
      await deployment.sleep(20)
      return seen
    }
    const running = run()
    return { ...await deployment.settle(running) ? await running : { hangs: true }, ...log.take() }
  }
}

/** The fields of a result are parts of their own, so that to accept a difference in one accepts none in the others. */
function differingParts (older: Seen, newer: Seen, prefix = ''): Array<Pick<Difference, 'part' | 'older' | 'newer'>> {
  if (prefix === '' && ending(older) !== ending(newer)) return [{ part: 'ending', older, newer }]
  return Object.keys({ ...older, ...newer }).flatMap(name => {
    if (isDeepStrictEqual(older[name], newer[name])) return []
    const hasFields = prefix === '' && name === 'result' && [older, newer].every(({ result }) => result?.constructor === Object)
    return hasFields ? differingParts(older.result, newer.result, 'result.') : [{ part: prefix + name, older: older[name], newer: newer[name] }]
  })
}

function ending (seen: Seen): string | undefined {
  return ['result', 'error', 'hangs'].find(name => name in seen)
}

function show (value: unknown): string {
  return inspect(value, { depth: null, breakLength: Infinity, compact: true, maxArrayLength: 200, sorted: true })
}
