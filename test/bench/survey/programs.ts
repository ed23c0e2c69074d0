/** The programs of the survey, each with its data and its requests. A request's target is the program's port. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { eventually } from '../../support/toolkit.ts'
import { scratch } from '../build.ts'
import { dynalitePackage, norchPackage, pouchdbServerPackage } from '../peer-packages.ts'
import type { Workload } from '../processes/level-calls.ts'
import { below, expect, keyOf, levelCalls, repeat, value } from '../processes/level-calls.ts'
import { headersOf } from '../run/table.ts'
import { ask, host } from './ask.ts'

export interface Request extends Pick<Workload<number>, 'name' | 'count' | 'rounds'> {
  /** Makes this many calls. */
  readonly run: (port: number, count: number) => Promise<unknown>
  /** Precedes each round, and is not measured. */
  readonly prepare?: ((port: number) => Promise<unknown>) | undefined
}

export interface Program {
  readonly name: string
  readonly package?: string
  /** The flags of `adopt` and `run`. The data are in `data`. */
  readonly flags: readonly string[]
  /** The arguments of Node.js. `installed` has the package's `node_modules`. */
  readonly words: (installed: string, port: number) => string[]
  readonly fill: (port: number) => Promise<unknown>
  readonly requests: readonly Request[]
}

function requestsOf (workloads: Array<Workload<number> & Pick<Request, 'prepare'>>): Request[] {
  return workloads.map(({ callers = 1, call, ...rest }) => ({ ...rest, run: (port, count) => repeat(count, callers, () => call(port)) }))
}

function serverWords (name: string, ...words: string[]): Program['words'] {
  return (installed, port) => [join(installed, 'node_modules/.bin', name), '--host', host, '--port', String(port), ...words]
}

const level: Program = {
  name: 'classic-level',
  flags: ['--level', 'data'],
  words: (_, port) => [join(scratch, 'build/test/bench/processes/level-program.js'), String(port)],
  fill: port => ask(port, 'GET', '/fill'),
  requests: levelCalls.map((workload, index) => ({ ...workload, run: (port, count) => ask(port, 'GET', `/${index}/${count}`) }))
}

/** The table `indexed` has 200 partitions of ten items, and `items` takes the new ones. */
function dynalite (): Program {
  const ITEMS = 2000
  let next = ITEMS
  const call = (port: number, action: string, input: object): Promise<any> => ask(port, 'POST', '/', input, headersOf(action))
  const keyAt = (i: number): object => ({ id: { S: `p${Math.floor(i / 10)}` }, at: { N: String(i % 10) } })
  const item = (i: number): object => ({ ...keyAt(i), tag: { S: `t${i % 200}` }, body: { S: value() } })
  const put = (port: number, TableName: string, i: number): Promise<unknown> => call(port, 'PutItem', { TableName, Item: item(i) })
  const write = (port: number, table: string, at: () => number): Promise<unknown> =>
    call(port, 'BatchWriteItem', { RequestItems: { [table]: Array.from({ length: 25 }, () => ({ PutRequest: { Item: item(at()) } })) } })
  const schema = (...names: string[]): object[] => names.map((AttributeName, i) => ({ AttributeName, KeyType: i === 0 ? 'HASH' : 'RANGE' }))

  async function query (port: number, name: 'id' | 'tag', more: { Limit?: number, [name: string]: unknown } = {}): Promise<void> {
    const values = { ':v': { S: `${name === 'id' ? 'p' : 't'}${below(200)}` } }
    const input = { TableName: 'indexed', KeyConditionExpression: `${name} = :v`, ExpressionAttributeValues: values, ...more }
    expect((await call(port, 'Query', input)).Count, more.Limit ?? 10)
  }

  return {
    name: 'dynalite',
    package: dynalitePackage,
    flags: ['--level', 'data'],
    words: serverWords('dynalite', '--path', 'data', '--createTableMs', '0'),
    async fill (port) {
      const attributes = [['id', 'S'], ['at', 'N'], ['tag', 'S']].map(([AttributeName, AttributeType]) => ({ AttributeName, AttributeType }))
      const table = { BillingMode: 'PAY_PER_REQUEST', KeySchema: schema('id', 'at') }
      const index = { IndexName: 'tags', KeySchema: schema('tag'), Projection: { ProjectionType: 'ALL' } }
      await call(port, 'CreateTable', { ...table, TableName: 'items', AttributeDefinitions: attributes.slice(0, 2) })
      await call(port, 'CreateTable', { ...table, TableName: 'indexed', AttributeDefinitions: attributes, GlobalSecondaryIndexes: [index] })
      await eventually(async () => (await call(port, 'DescribeTable', { TableName: 'indexed' })).Table.TableStatus === 'ACTIVE')
      for (let i = 0; i < ITEMS;) await write(port, 'indexed', () => i++)
    },
    requests: requestsOf([
      { name: 'GetItem', count: 2000, call: async port => expect((await call(port, 'GetItem', { TableName: 'indexed', Key: keyAt(below(ITEMS)) })).Item.body.S.length, 100) },
      {
        name: 'BatchGetItem of 25',
        count: 100,
        call: (port, at = below(ITEMS - 25)) => call(port, 'BatchGetItem', { RequestItems: { indexed: { Keys: Array.from({ length: 25 }, (_, i) => keyAt(at + i)) } } })
      },
      { name: 'Query of 10', count: 1000, call: port => query(port, 'id') },
      { name: 'Query, latest 1', count: 250, call: port => query(port, 'id', { Limit: 1, ScanIndexForward: false }) },
      { name: 'Query of 10 by an index', count: 150, call: port => query(port, 'tag', { IndexName: 'tags' }) },
      { name: 'Scan of 2,000', count: 5, call: async port => expect((await call(port, 'Scan', { TableName: 'indexed' })).Count, ITEMS) },
      { name: 'PutItem', count: 600, call: port => put(port, 'items', next++) },
      { name: 'PutItem, 8 callers', count: 800, callers: 8, call: port => put(port, 'items', next++) },
      { name: 'BatchWriteItem of 25', count: 30, call: port => write(port, 'items', () => next++) },
      { name: 'Query of 10 or PutItem (1 in 5), 8 callers', count: 400, callers: 8, call: port => below(5) === 0 ? put(port, 'indexed', below(ITEMS)) : query(port, 'id') }
    ])
  }
}

/** `shop` has 1,000 documents and a view, `viewed` only a view, and `sink` neither. */
function pouchdbServer (): Program {
  let next = 0
  const doc = (): object => ({ tag: `t${below(100)}`, body: value() })
  const bulk = (port: number, name: string, id = (): string => keyOf(next++)): Promise<unknown> =>
    ask(port, 'POST', `/${name}/_bulk_docs`, { docs: Array.from({ length: 100 }, () => ({ _id: id(), ...doc() })) })
  const rows = async (port: number, path: string, limit: number): Promise<void> => {
    expect((await ask(port, 'GET', `${path}limit=${limit}`)).rows.length, limit)
  }
  const from = (): string => `startkey=%22${keyOf(below(800))}%22&`
  return {
    name: 'pouchdb-server',
    package: pouchdbServerPackage,
    flags: ['--level-folder', 'data'],
    words: serverWords('pouchdb-server', '--dir', 'data', '--no-stdout-logs'),
    async fill (port) {
      for (const name of ['shop', 'sink', 'viewed']) await ask(port, 'PUT', `/${name}`)
      for (let i = 0; i < 1000;) await bulk(port, 'shop', () => keyOf(i++))
      for (const name of ['shop', 'viewed']) {
        await ask(port, 'PUT', `/${name}/_design/d`, { views: { v: { map: 'function (doc) { emit(doc._id, doc.tag) }' } } })
        await ask(port, 'GET', `/${name}/_design/d/_view/v?limit=1`)
      }
    },
    requests: requestsOf([
      { name: 'GET a document', count: 300, call: async port => expect((await ask(port, 'GET', `/shop/${keyOf(below(1000))}`)).body.length, 100) },
      { name: '_all_docs, 100', count: 60, call: port => rows(port, `/shop/_all_docs?${from()}`, 100) },
      { name: '_all_docs, 100 with documents', count: 30, call: port => rows(port, `/shop/_all_docs?include_docs=true&${from()}`, 100) },
      { name: '_changes, 100', count: 20, call: async port => expect((await ask(port, 'GET', `/shop/_changes?limit=100&since=${below(800)}`)).results.length, 100) },
      { name: 'view, 10 rows', count: 60, call: port => rows(port, `/shop/_design/d/_view/v?${from()}`, 10) },
      { name: 'PUT a document', count: 150, call: port => ask(port, 'PUT', `/sink/${keyOf(next++)}`, doc()) },
      { name: '_bulk_docs of 100', count: 20, call: port => bulk(port, 'sink') },
      { name: 'view after 300 new documents', count: 1, call: port => rows(port, '/viewed/_design/d/_view/v?', 10), prepare: port => repeat(3, 1, () => bulk(port, 'viewed')) },
      { name: '_bulk_docs of 100, with a design document', count: 10, call: port => bulk(port, 'viewed') }
    ])
  }
}

/** A search engine with 1,000 documents, each of ten words out of 2,000. */
function norch (): Program {
  let next = 0
  const word = (): string => `w${String(below(2000)).padStart(4, '0')}`.replace(/\d/g, digit => 'abcdefghij'[Number(digit)]!)
  const put = (port: number, length: number): Promise<unknown> =>
    ask(port, 'POST', '/API/PUT', Array.from({ length }, () => ({ _id: keyOf(next++), text: Array.from({ length: 10 }, word).join(' ') })))
  return {
    name: 'norch',
    package: norchPackage,
    flags: ['--level', 'data'],
    // Its command cannot be told to listen only on loopback.
    words: (installed, port) => ['--eval', `import('${pathToFileURL(join(installed, 'node_modules/norch/src/Norch.js'))}')
      .then(({ Norch }) => new Norch({ name: 'data', port: { host: '${host}', port: ${port} } }))`],
    fill: port => repeat(10, 1, () => put(port, 100)),
    requests: requestsOf([
      { name: 'SEARCH for a word', count: 400, call: port => ask(port, 'GET', `/API/SEARCH?STRING=${word()}`) },
      { name: 'DOCUMENTS, one', count: 400, call: async port => expect((await ask(port, 'GET', `/API/DOCUMENTS?ID=${keyOf(below(1000))}`))[0].text.length, 59) },
      { name: 'ALL_DOCUMENTS, 100', count: 50, call: async port => expect((await ask(port, 'GET', '/API/ALL_DOCUMENTS?LIMIT=100')).length, 100) },
      { name: 'PUT of 1', count: 50, call: port => put(port, 1) },
      { name: 'PUT of 20', count: 10, call: port => put(port, 20) }
    ])
  }
}

export const programs: readonly Program[] = [level, dynalite(), pouchdbServer(), norch()]
