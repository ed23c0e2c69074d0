/** A small request to every route and every call of a client, against large values that the nodes have not seen yet. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { callNames } from '../../../lib/wire/client-messages.ts'
import { sendCall } from '../../support/small-requests/calls.ts'
import { uncovered } from '../../support/small-requests/coverage.ts'
import { keyOf, numbers, storedEntries } from '../../support/small-requests/data.ts'
import { routeCases, sendRoute } from '../../support/small-requests/routes.ts'
import type { Shape } from '../model.ts'
import type { Feature, Scene } from '../part.ts'
import { CLIENT_SECRET, TOKEN } from '../part.ts'
import { host } from '../tools.ts'

/** 8 MB, or less with `--percent`. */
const bytesOf = ({ count }: Shape): number => 4000 * count

async function compare ({ db, shape }: Scene): Promise<void> {
  const value = 'p'.repeat(bytesOf(shape))
  for (const key of numbers.map(keyOf)) assert(await db.get(key) === value, `${key} has changed`)
}

export const requests: Feature = {
  shape: 'large',
  residentMbMax: 1280,
  entries: shape => storedEntries(bytesOf(shape)),
  steps: shape => [{
    name: 'every call of a client',
    async run ({ ports, monitorPorts, monitor }) {
      assert.deepEqual(uncovered(), [], 'Add a small request to test/support/small-requests')
      const port = ports[monitorPorts.findIndex(each => monitor === `${host}:${each}`)]!
      for (const name of callNames) {
        console.error(`The call ${name}`)
        await sendCall(() => connect(port, host), CLIENT_SECRET, bytesOf(shape), name)
      }
    },
    compare
  }, {
    name: 'every route',
    async run ({ monitor }) {
      for (const [route, cases] of Object.entries(routeCases)) {
        console.error(`The route ${route}`)
        for (const each of cases) assert.deepEqual(await sendRoute(monitor, TOKEN, route, each), [])
      }
    },
    compare
  }]
}
