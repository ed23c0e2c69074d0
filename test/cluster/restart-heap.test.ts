import { execFile } from 'node:child_process'
import { join } from 'node:path'
import test from 'tape'
import { bundle } from '../support/cluster/compile.ts'
import { tempDirectory } from '../support/toolkit.ts'

/** Each import is smaller than the flush interval, so all of it is replayed. */
const cases = [['batches with a TTL', 30_000, 'kill'], ['batches with a TTL', 30_000, 'close'], ['puts', 150_000, 'kill']] as const

test('a node shuts down and starts in the heap in which it took its writes', { timeout: 600_000 }, async t => {
  const script = join(bundle({ program: 'test/support/restart-process.ts' }), 'program.js')
  const run = (...args: string[]): Promise<string> => new Promise(resolve => {
    execFile(process.execPath, ['--max-old-space-size=32', '--max-semi-space-size=2', script, ...args], (_, stdout, stderr) => {
      resolve(stdout !== '' ? stdout : /FATAL ERROR.*/.exec(stderr)?.[0] ?? stderr)
    })
  })
  for (const [task, count, ending] of cases) {
    const directory = await tempDirectory(t)
    t.equal(await run(directory, task, String(count), ending), `${count} keys`, `${task}, then ${ending}`)
    t.equal(await run(directory, 'count'), `${count} keys`, 'the next start')
  }
})
