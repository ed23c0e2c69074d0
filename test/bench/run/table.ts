/** The callers of one table of dynalite. */
import { eventually } from '../../support/toolkit.ts'
import { numberedKey, valueOf } from '../processes/entries.ts'
import { httpConnection } from '../processes/http-connection.ts'

export type Action = 'PutItem' | 'GetItem'

const TableName = 'items'
export const headersOf = (action: string): Record<string, string> => ({
  'content-type': 'application/x-amz-json-1.0',
  'x-amz-target': `DynamoDB_20120810.${action}`,
  'x-amz-date': '20260101T000000Z',
  authorization: 'AWS4-HMAC-SHA256 Credential=none, SignedHeaders=host, Signature=none'
})

async function call (port: number, action: string, input: object = {}): Promise<any> {
  const response = await fetch(`http://127.0.0.1:${port}`, { method: 'POST', headers: headersOf(action), body: JSON.stringify({ TableName, ...input }) })
  if (!response.ok) throw new Error(`${action}: ${await response.text()}`)
  return await response.json()
}

export class Table {
  #written = 0

  static async create (port: number): Promise<Table> {
    await call(port, 'CreateTable', {
      BillingMode: 'PAY_PER_REQUEST',
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }]
    })
    await eventually(async () => (await call(port, 'DescribeTable')).Table.TableStatus === 'ACTIVE')
    return new Table()
  }

  /** Writes new items of 100 bytes, or reads random ones, this many in all. */
  async run (port: number, action: Action, callers: number, requests: number): Promise<void> {
    const headerLines = Object.entries(headersOf(action)).map(([name, value]) => `${name}: ${value}\r\n`).join('')
    const input = (): object => action === 'PutItem'
      ? { Item: { id: { S: numberedKey(this.#written++) }, body: { S: valueOf(100) } } }
      : { Key: { id: { S: numberedKey(Math.floor(Math.random() * this.#written)) } } }
    let left = requests
    await Promise.all(Array.from({ length: callers }, async () => {
      const post = await httpConnection(port, '/', headerLines)
      while (left-- > 0) await post(JSON.stringify({ TableName, ...input() }))
    }))
  }

  async verify (port: number): Promise<void> {
    let [stored, page]: [number, any] = [0, undefined]
    do {
      page = await call(port, 'Scan', { Select: 'COUNT', ExclusiveStartKey: page?.LastEvaluatedKey })
      stored += page.Count
    } while (page.LastEvaluatedKey !== undefined)
    if (stored !== this.#written) throw new Error(`dynalite has acknowledged ${this.#written} items, and stored ${stored}`)
  }
}
