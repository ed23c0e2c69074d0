/**
 * The program of a job, changed to end at the first failed assertion that `WANTED_FAILURE` describes. It writes its
 * verdict to descriptor 3, and writes none if the process crashes.
 */
import { writeSync } from 'node:fs'
import { inspect } from 'node:util'
import tape from 'tape'
import '../../../scripts/test/run-files.ts'

export interface Wanted {
  /** Only the test with this title runs. */
  readonly title?: string | undefined
  readonly assertion?: string | undefined
  /** A part of the message. */
  readonly text?: string | undefined
}

export interface Failure {
  readonly title: string
  readonly message: string
  /** The start of the message, without its numbers and temporary paths, and whether a call has timed out. */
  readonly assertion: string
  /** The seed that the failure names. */
  readonly seed: string | undefined
}

/** `error` means that the run says nothing about the bug. A run that passes has neither field. */
export interface Verdict {
  readonly failure?: Failure
  readonly error?: string
}

interface Result { ok: boolean, name: string, actual?: unknown }
interface Test {
  name: string
  _skip: boolean
  on (event: 'result', listener: (result: Result | string) => void): void
  on (event: 'test', listener: (subtest: Test) => void): void
}

/** The messages of tape and of `eventually()` for a limit in real time. */
const TIMEOUT = /(timed out|Still false) after \d+ ?ms/
const BROKEN_CODE = /\bReferenceError\b|\bis not a (function|constructor)\b/

const wanted = JSON.parse(process.env.WANTED_FAILURE ?? '{}') as Wanted
/** The first failure that did not count. */
let ignored: string | undefined
let hasRun = false
// At an exit, also after a crash, tape fails each unfinished test. After a hang, it does so before the exit.
let isExiting = false
process.prependListener('exit', () => { isExiting = true })

function end (verdict: Verdict): never {
  writeSync(3, JSON.stringify(verdict))
  process.exit()
}

function watch (test: Test, title: string): void {
  test.on('test', (subtest) => { watch(subtest, title) })
  test.on('result', (result) => {
    hasRun = true
    if (isExiting || typeof result === 'string' || result.ok) return
    if (String(result.name).startsWith('test exited without ending')) process.exit(1)
    const message = String(result.name).replaceAll(/\s+/g, ' ')
    const details = `${message} ${inspect(result.actual, { breakLength: Infinity })}`
    // After a timeout, the test's unfinished work could fail any later assertion.
    if (TIMEOUT.test(details)) end({ error: `a timeout is no catch: ${details}` })
    if (BROKEN_CODE.test(details)) end({ error: `broken code is no catch: ${details}` })
    const assertion = message.replaceAll(/\/\S+|(?<=seed: )-\d+|\w*\d[\w.]*/g, '#').slice(0, 60) + (/TIMEOUT|timed out/.test(details) ? ' (timeout)' : '')
    if (message.includes(wanted.text ?? '') && assertion === (wanted.assertion ?? assertion)) {
      end({ failure: { title, message, assertion, seed: /\bseeds?[ =:]+(\d+)/i.exec(`${title} ${details}`)?.[1] } })
    }
    ignored ??= `another assertion fails: ${message}`
  })
}

const { _results: results } = (tape as unknown as { getHarness (): { _results: { push (test: Test): void } } }).getHarness()
const { push } = results
results.push = function (test) {
  if (test.name === 'end of file') {
    test.on('result', () => {
      if (isExiting) return
      if (!hasRun) end({ error: 'no test ran: the file does not load, or lacks this title' })
      end(ignored === undefined ? {} : { error: ignored })
    })
  } else if (test.name === (wanted.title ?? test.name)) watch(test, test.name)
  else test._skip = true
  push.call(this, test)
}
