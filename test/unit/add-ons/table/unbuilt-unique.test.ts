/** A unique index admits no duplicate before its build has ended. */
import test from 'tape'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { startTableApi } from '../../../support/table-api.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { byEmail, caught, clean, fill, onBoth, served, timeout } from './support.ts'

const indexes = { byEmail }
const TAKEN = 'LEVEL_CONDITION_FAILED'

test('random writes before and during a build are refused exactly if a row has their value', { timeout }, async (t) => {
  const { node, client } = served(t)
  await node.ready()
  const owners = [node, client()]
  const faults: string[] = []
  for (const seed of searchSeeds(40, 4)) {
    const random = new Random(seed)
    const owner = random.pick(owners)
    const model = new Map(Array.from({ length: 8 }, (_, id) => [id, `${random.chance(0.1) ? 0 : id}@x`]))
    await table(owner, `t${seed}`, { key: ['id'] }).putMany([...model].map(([id, email]) => ({ id, email })))
    const rows: any = table(owner, `t${seed}`, { key: ['id'], indexes })
    const draw = () => ({ id: random.below(12), email: `${random.below(14)}@x` })
    const apply = ({ id, email }: { id: number, email: string }): boolean => {
      const isFree = model.get(id) === email || ![...model.values()].includes(email)
      if (isFree) model.set(id, email)
      return isFree
    }
    let building: Promise<unknown> | undefined
    for (let step = 0; step < 12; step++) {
      if (random.chance(0.1)) building ??= caught(rows.ready())
      const [a, b] = [draw(), draw()]
      const [isAccepted, write] = random.pick<() => [boolean, Promise<unknown>]>([
        () => [apply(a), rows.put(a)],
        () => [apply(a), rows.upsert(a.id, () => a)],
        () => [apply(a) && apply(b), rows.putMany([a, b])],
        () => {
          model.delete(a.id)
          const calls = (tx: unknown) => Promise.all([rows.del(a.id, { tx }), errorCode(rows.put(b, { tx }))])
          return [apply(b), (owner as any).transaction(calls).then(([, code]: string[]) => code === 'resolved' || Promise.reject(Object.assign(new Error(), { code })))]
        }
      ])()
      const code = await errorCode(write)
      if (code !== (isAccepted ? 'resolved' : TAKEN)) faults.push(`seed ${seed}, step ${step}: ${code}`)
    }
    await building
    const stored = (await rows.find('primary')).rows.map(({ id, email }: any) => [id, email])
    if (String(stored) !== String([...model].sort(([a], [b]) => a - b))) faults.push(`seed ${seed}: ${stored}`)
  }
  t.deepEqual(faults.slice(0, 5), [])
})

onBoth('no concurrent insert takes an old value during a build, which then ends', async (t, { users }) => {
  await fill(users(), 3000)
  const tab = users({ indexes })
  const built = tab.ready()
  const codes = await Promise.all([2999, 1500, 0, 3000].map(n => errorCode(tab.insert({ id: 5000 + n, email: `${n}@x` }))))
  await built
  t.deepEqual([codes, await tab.check()], [[TAKEN, TAKEN, TAKEN, 'resolved'], { rows: 3001, ...clean }])
})

test('with too many unbuilt rows, only new values are refused, and a failed build can be corrected', { timeout }, async (t) => {
  const { replicator, write } = await startTableApi(t)
  await fill(table(replicator, 'users', { key: ['id'] }), 10_200, id => ({ email: `${id === 1 ? 0 : id}@x` }))
  const tab = table(replicator, 'users', { key: ['id'], indexes })
  await tab.update(5, row => ({ ...row, name: 'Ann' }))
  await tab.put({ id: 6, email: '6@x' })
  await tab.del(7)
  const { code, outcome, message } = await caught(tab.insert({ id: -1, email: 'new@x' }))
  t.deepEqual([code, outcome, /await ready\(\)/.test(message)], ['LEVEL_INDEX_NOT_READY', 'aborted', true])
  t.equal((await write({ type: 'put', table: 'users', row: { id: -1, email: 'new@x' } })).code, code, 'the HTTP API')
  t.equal(await errorCode(tab.update(1, row => ({ ...row, email: '1@x' }))), code)

  t.equal(await errorCode(tab.ready()), TAKEN)
  t.equal(await errorCode(tab.insert({ id: -1, email: 'new@x' })), code)
  t.equal(await errorCode(tab.update(1, row => ({ ...row, email: '10199@x' }))), TAKEN)
  t.equal(await errorCode(tab.update(1, row => ({ ...row, email: '1@x' }))), 'resolved')
})
