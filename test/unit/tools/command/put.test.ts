import test from 'tape'
import { deskOf, startNode } from '../../../support/admin.ts'

test('put of the same value asks before it adds, changes or removes a TTL', { timeout: 30_000 }, async (t) => {
  const [{ node }, { run }] = [await startNode(t), await deskOf(t)]
  for (const before of ['', ' --ttl 1h']) {
    for (const after of ['', ' --ttl 2h']) {
      t.equal((await run(`put ${node} key value --yes${before}`)).code, 0)
      const { code, stderr } = await run(`put ${node} key value${after}`)
      t.deepEqual([code, stderr.includes('--yes')], before + after === '' ? [0, false] : [2, true], `'${before}' to '${after}'`)
    }
  }
})
