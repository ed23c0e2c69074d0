import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import { assertHeapRoom, defaultOldLimit } from '../../../../lib/replicator/transactions/heap-budget.ts'
import { bundle } from '../../../support/cluster/compile.ts'

const timeout = 120_000

test('a forced collection leaves the flags of V8 and the globals as they were', { timeout }, async t => {
  const script = join(bundle({ program: 'test/support/heap-flags-process.ts' }), 'program.js')
  for (const flag of ['--no-expose-gc', '--expose-gc']) {
    const { stdout } = await promisify(execFile)(process.execPath, ['--max-old-space-size=64', script, flag])
    const { code, before, after } = JSON.parse(stdout)
    t.equal(code, 'LEVEL_TOO_LARGE')
    t.deepEqual(after, before, `after the program has set ${flag}`)
  }
})

test('nothing is refused in Bun, whose figures of the heap are invented', { timeout }, async t => {
  t.throws(() => { assertHeapRoom(2 ** 50, 'A write') }, /does not fit/)
  process.versions['bun'] = '1.3.0'
  t.teardown(() => { delete process.versions['bun'] })
  t.doesNotThrow(() => { assertHeapRoom(2 ** 50, 'A write') })
})

test('the limit in a container is that of the old generation', { timeout }, async t => {
  const MIB = 2 ** 20
  // Measured on Node.js 26: the old generation and `heap_size_limit` in MiB, with twice that much memory.
  for (const [old, total] of [[256, 268], [260, 284], [512, 536], [550, 598], [2048, 2144]] as const) {
    const limit = defaultOldLimit(total * MIB) / MIB
    t.ok(limit <= old && limit > old * 0.95, `${limit} of ${old} MiB`)
  }
})

test('the limit is right for the V8 that runs this test', { timeout }, async t => {
  const env = { ...process.env, NODE_OPTIONS: '' }
  const totalWith = async (flag: string): Promise<number> => {
    const args = [flag, '--print', 'v8.getHeapStatistics().heap_size_limit']
    return Number((await promisify(execFile)(process.execPath, args, { env })).stdout)
  }
  const young = await totalWith('--max-old-space-size=64') - 64 * 2 ** 20
  const total = await totalWith('--no-expose-gc')
  t.ok(defaultOldLimit(total) <= total - young)
})
