import assert from 'node:assert/strict'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { defer, manual } from '../../../support/toolkit.ts'

const timeout = 60_000

test('the unit test of the manual passes without a cluster', { timeout }, async (t) => {
  const bodies: Array<(context: object) => Promise<void>> = []
  const scope = { assert, MemoryLevel, Replicator, connect, serve, test: (_: string, body: never) => bodies.push(body) }
  const testClient = await manual('docs/client.md').run<(context: object) => any>('unit test', scope, 'testClient')
  const context = { after: (cleanup: () => unknown) => { defer(t, cleanup) } }
  t.equal(bodies.length, 1)
  await bodies[0]?.(context)
  t.equal(await testClient(context).get('ada'), undefined, 'each test has its own data')
})
