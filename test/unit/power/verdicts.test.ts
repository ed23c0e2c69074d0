/** The parts of `npm run power` that need no guest. A mistake in them could hide a loss. */
import test from 'tape'
import { chooseMoments, replay } from '../../power/cuts.ts'
import { Disks } from '../../power/disks.ts'
import { DEFAULT_JOBS, parseJob } from '../../power/jobs.ts'
import { batchOf, checkEntries, LOST } from '../../power/model.ts'
import type { Outcome } from '../../power/outcomes.ts'
import { failureOf } from '../../power/outcomes.ts'
import type { Event } from '../../power/recording.ts'
import { scenarioNamed } from '../../power/scenarios.ts'
import { Random } from '../../support/check/random.ts'

const timeout = 30_000

const write = (disk: number, offset: number): Event => ({ type: 'write', write: { disk, offset, data: Buffer.of(1) } })
const events: Event[] = [
  { type: 'step', step: 'load' },
  write(0, 0),
  write(1, 0),
  write(0, 1),
  { type: 'flush', disk: 0, began: 3 },
  { type: 'ack', writer: 0, batch: 1 },
  write(1, 1),
  { type: 'cut' },
  { type: 'step', step: 'none' },
  { type: 'flush', disk: 1, began: 9 }
]

test('a flush covers only the earlier writes of its disk, and only once it has ended', { timeout }, async (t) => {
  const disks = new Disks()
  const bytes = (): string => [0, 1].map(disk => disks.read(disk, 0, 2).join('')).join(' ')
  const seen = await disks.temporarily(async () => {
    return Array.from(replay(events, new Set([4, 6]), disks, {}), ({ moment, unflushed }) => [bytes(), unflushed.length, moment.acked])
  })
  t.same(seen, [['00 00', 3, {}], ['10 00', 2, { 0: 1 }]])
  t.equal(bytes(), '00 00')
})

test('a requested cut is always taken, and none outside the steps', { timeout }, async (t) => {
  t.same([...chooseMoments(events, 1, new Random(1))], [7])
  t.same([...chooseMoments(events, 9, new Random(1))].sort(), [4, 6, 7])
})

test('the model refuses a lost batch, a part of one, and a stray key', { timeout }, async (t) => {
  const entries = batchOf(0, 1, 10).flatMap(operation => operation.type === 'put' ? [[operation.key, operation.value] as const] : [])
  t.doesNotThrow(() => { checkEntries(entries, { 0: 1 }, 10) })
  t.throws(() => { checkEntries(entries, { 0: 2 }, 10) }, /is lost/)
  for (const gone of entries) t.throws(() => { checkEntries(entries.filter(entry => entry !== gone), {}, 10) }, /The value of/)
  t.throws(() => { checkEntries([...entries, ['stray', '']], {}, 10) }, /stray/)
})

test('a job passes only if it has shown something', { timeout }, async (t) => {
  const step = 'load'
  const outcomes: Outcome[] = [{ step, fault: null }, { step, fault: LOST }, { step, fault: 'other' }, { step, skipped: 'first opening' }]
  const passing = (name: string): Outcome[] => outcomes.filter(outcome => failureOf(scenarioNamed(name), [outcome]) === null)
  t.same(['single', 'control', 'image', 'restore', 'program'].map(passing), [[outcomes[0]], [outcomes[1]], [], [], []])
})

test('a job names a file system, a scenario and a count', { timeout }, async (t) => {
  t.ok(DEFAULT_JOBS.map(parseJob).some(({ scenario }) => scenario.mustLose), 'the default jobs have a control')
  for (const text of ['single', 'zfs:single:1', 'ext4:single:0']) t.throws(() => parseJob(text), /FILESYSTEM:SCENARIO:CUTS/)
  t.throws(() => parseJob('ext4:constructor:1'), /no scenario/)
})
