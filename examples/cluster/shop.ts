/** Sample data for the monitor's data page: two tables, and a queue with one job that dies until its order is corrected. */
import type { Replicator } from '../../index.ts'
import { PermanentError, queue } from '../../lib/add-ons/queue/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'

const orderCount = 120
const hourMs = 3_600_000
const brokenOrder = 17

const people = [
  ['Ann Weber', 'DE', '01067'], ['Jörg Müller', 'DE', '80331'], ['Chloé Martin', 'FR', '69002'], ['Luca Rossi', 'IT', '00184'],
  ['Inés García', 'ES', '08002'], ['Aino Mäkinen', 'FI', '00100'], ['Noah Clark', 'US', '02134']
] as const

/** The demo runs without a schema library, so it describes its rows by hand. */
const rowWith = (properties: object): object => ({ type: 'object', properties, required: Object.keys(properties) })

const Customer = rowWith({
  id: { type: 'integer' },
  name: { type: 'string' },
  email: { type: 'string', format: 'email' },
  country: { type: 'string', minLength: 2, maxLength: 2 }
})

const Order = rowWith({
  id: { type: 'integer' },
  customer: { type: 'integer' },
  status: { type: 'string', enum: ['paid', 'shipped', 'refunded'] },
  total: { type: 'number', minimum: 0 },
  zip: { type: 'string' },
  items: { type: 'array', items: { type: 'string' } },
  placed: { type: 'string', format: 'date', readOnly: true }
})

/** Adds the sample data unless the tables have rows, and ships orders until the replicator closes. */
export async function openShop (replicator: ReturnType<typeof Replicator>): Promise<void> {
  const customers = table(replicator, 'customers', {
    jsonSchema: Customer,
    key: ['id'],
    indexes: { byEmail: { fields: [{ path: 'email', lower: true }], unique: true } }
  })
  const orders = table(replicator, 'orders', {
    jsonSchema: Order,
    key: ['id'],
    indexes: { byStatus: ['status', 'placed'], byCustomer: ['customer'] }
  })
  const shipments = queue<{ order: number }>(replicator, 'shipments', { keepDoneMs: 24 * hourMs })
  await Promise.all([customers.ready(), orders.ready()])

  await replicator.transaction(async (tx) => {
    if (await orders.count('primary', { limit: 1, tx }) + await customers.count('primary', { limit: 1, tx }) > 0) return
    for (const [i, [name, country]] of people.entries()) {
      const email = `${name.normalize('NFD').toLowerCase().replace(' ', '.').replace(/\p{M}/gu, '')}@example.org`
      await customers.insert({ id: i + 1, name, email, country }, { tx })
    }
    for (let id = 1; id <= orderCount; id++) {
      const order = sampleOrder(id)
      await orders.insert(order, { tx })
      const delayMs = id === brokenOrder ? 0 : hourMs
      if (order.status === 'paid') await shipments.add({ order: id }, { id: `order-${id}`, delayMs, tx })
    }
  })

  shipments.work(async ({ payload }) => {
    const order = await orders.get(payload.order)
    if (order?.status !== 'paid') return
    if (!/^\d{5}$/.test(order.zip)) throw new PermanentError(`The carrier does not know the ZIP code ${order.zip}`)
    return (tx) => orders.update(payload.order, (row) => ({ ...row, status: 'shipped' }), { tx })
  }, {
    // The page shows the errors of jobs, and the prompt reports a node that cannot write.
    onError () {}
  })
}

function sampleOrder (id: number): Record<string, unknown> {
  const person = id * 3 % people.length
  const zip = people[person]![2]
  return {
    id,
    customer: person + 1,
    status: id === brokenOrder || id > orderCount - 6 ? 'paid' : id % 13 === 0 ? 'refunded' : 'shipped',
    total: (995 + id * 3710 % 19_000) / 100,
    zip: id === brokenOrder ? zip.slice(0, -1) : zip,
    items: ['teapot', 'green tea', 'cups', 'kettle'].slice(id % 4, id % 4 + 2),
    placed: new Date(Date.now() - (orderCount - id) * 11 * hourMs).toISOString().slice(0, 10)
  }
}
