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
  // Measured on Node.js 20, 22, 24, 25 and 26: `heap_size_limit` in MiB, with twice this much memory.
  const oldSizes = [256, 260, 512, 550, 2048]
  const totals = {
    '11.3.244.8': [259, 272, 524, 574, 2096],
    '12.4.254.21': [259, 272, 524, 574, 2096],
    '13.6.233.17': [259, 308, 560, 646, 2240],
    '14.1.146.11': [259, 308, 560, 646, 2240],
    '14.6.202.34': [268, 284, 536, 598, 2144]
  }
  for (const [version, sizes] of Object.entries(totals)) {
    for (const [i, old] of oldSizes.entries()) {
      const limit = defaultOldLimit(sizes[i] as number * MIB, version) / MIB
      t.ok(limit <= old && limit > old * 0.95, `V8 ${version}: ${limit} of ${old} MiB`)
    }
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
  t.ok(defaultOldLimit(total, process.versions.v8) <= total - young)
})
