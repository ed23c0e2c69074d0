/** Ready-made programs from npm, with their command lines and clients. Nothing here knows of quorum-level. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { installFromNpm } from '../from-npm.ts'
import { eventually } from '../toolkit.ts'

const host = '127.0.0.1'
const REQUEST_MS = 60_000
/** Reads need it too: `fetch()` would give their idle connection to a later request, even one with this header. */
const NEW_CONNECTION = { connection: 'close' }

export type Records = Record<string, string>

export interface Client {
  /** Prepares the plain program. */
  setUp? (port: number): Promise<void>
  /** Changes more than records, once the program is replicated. */
  change? (port: number): Promise<void>
  /** Resolves with the program's acknowledgement. */
  write (port: number, id: string, body: string): Promise<void>
  /** Adds 1 to a counter, on a new connection. Unlike with `write()`, a repeated request would show. */
  add? (port: number, id: string): Promise<void>
  /** The counters of `add()`. */
  counts? (port: number): Promise<Map<string, number>>
  /** The records, by each way in which the program offers them. */
  read (port: number): Promise<Records[]>
  /** Resolves with other data, and with what that should be after `change()`. */
  extras? (port: number): Promise<[found: unknown, expected: unknown]>
}

export interface RealProgram {
  /** The flag that declares `data`. */
  readonly declaration: string
  /** The flags for its files beside Level. */
  readonly files?: readonly string[]
  readonly project: string
  /** By default, it listens on 127.0.0.1. */
  start (port: number, bind?: string): { command: string[], env?: object }
  readonly client: Client
}

async function request (port: number, method: string, path: string, body?: object, headers: object = {}): Promise<any> {
  const response = await fetch(`http://${host}:${port}${path}`, {
    method,
    headers: { 'content-type': 'application/json', ...headers },
    body: body === undefined ? null : JSON.stringify(body),
    signal: AbortSignal.timeout(REQUEST_MS)
  })
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`)
  return await response.json()
}

export function dynalite (): RealProgram {
  const project = installFromNpm('dynalite-4.0.0', ['dynalite@4.0.0'])
  const call = (port: number, action: string, input: object, headers = {}): Promise<any> => request(port, 'POST', '/', { TableName: 'items', ...input }, {
    ...headers,
    'content-type': 'application/x-amz-json-1.0',
    'x-amz-target': `DynamoDB_20120810.${action}`,
    'x-amz-date': '20260101T000000Z',
    authorization: 'AWS4-HMAC-SHA256 Credential=none, SignedHeaders=host, Signature=none'
  })
  async function scan (port: number): Promise<any[]> {
    const items = []
    let ExclusiveStartKey
    do {
      const page: any = await call(port, 'Scan', { Limit: 100, ExclusiveStartKey }, NEW_CONNECTION)
      items.push(...page.Items)
      ExclusiveStartKey = page.LastEvaluatedKey
    } while (ExclusiveStartKey !== undefined)
    return items
  }
  return {
    project,
    declaration: '--level',
    start: (port, bind = host) => ({ command: [join(project, 'node_modules/.bin/dynalite'), '--host', bind, '--port', String(port), '--path', 'data'] }),
    client: {
      async setUp (port) {
        await call(port, 'CreateTable', {
          BillingMode: 'PAY_PER_REQUEST',
          KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
          AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }]
        })
        await eventually(async () => (await call(port, 'DescribeTable', {})).Table.TableStatus === 'ACTIVE')
      },
      write: (port, id, body) => call(port, 'PutItem', { Item: { id: { S: id }, body: { S: body } } }),
      read: async port => [Object.fromEntries((await scan(port)).map(({ id, body }) => [id.S, body.S]))],
      add: (port, id) => call(port, 'UpdateItem', { Key: { id: { S: id } }, AttributeUpdates: { n: { Action: 'ADD', Value: { N: '1' } } } }, NEW_CONNECTION),
      counts: async port => new Map((await scan(port)).map(({ id, n }) => [id.S, Number(n.N)]))
    }
  }
}

/** Each database and each view is a directory. */
export function pouchdbServer (): RealProgram {
  const project = installFromNpm('pouchdb-server-4.2.0', ['pouchdb-server@4.2.0'])
  const views = new Set<string>()
  const rowsOf = async (port: number, path: string): Promise<any[]> => (await request(port, 'GET', `/shop/${path}`, undefined, NEW_CONNECTION)).rows

  async function addView (port: number, name: string): Promise<void> {
    await request(port, 'PUT', `/shop/_design/${name}`, { views: { all: { map: `function (${name}) { emit(${name}._id, ${name}.body) }` } } })
    await rowsOf(port, `_design/${name}/_view/all`)
    views.add(name)
  }
  async function addDatabase (port: number, name: string): Promise<void> {
    await request(port, 'PUT', `/${name}`)
    await request(port, 'PUT', `/${name}/doc`, { _attachments: { file: { content_type: 'text/plain', data: btoa(name) } } })
  }

  return {
    project,
    declaration: '--level-folder',
    files: ['--file', 'config.json', '--local', 'log.txt'],
    start: (port, bind = host) => ({
      command: [join(project, 'node_modules/.bin/pouchdb-server'), '--host', bind, '--port', String(port), '--dir', 'data', '--no-stdout-logs']
    }),
    client: {
      async setUp (port) {
        for (const name of ['idle', 'doomed']) await addDatabase(port, name)
        await request(port, 'PUT', '/shop')
        await addView(port, 'adopted')
      },
      async change (port) {
        await addView(port, 'later')
        await addDatabase(port, 'later')
        await request(port, 'DELETE', '/doomed')
      },
      write: (port, id, body) => request(port, 'PUT', `/shop/${id}`, { body }),
      // The server chooses a new id for each document.
      add: (port, counter) => request(port, 'POST', '/shop', { counter }, NEW_CONNECTION),
      async counts (port) {
        const counts = new Map<string, number>()
        for (const { doc: { counter } } of await rowsOf(port, '_all_docs?include_docs=true')) {
          if (counter !== undefined) counts.set(counter, (counts.get(counter) ?? 0) + 1)
        }
        return counts
      },
      async read (port) {
        const documents = (await rowsOf(port, '_all_docs?include_docs=true')).filter(({ id }) => !id.startsWith('_design/'))
        const ways = [documents.map(({ id, doc }) => [id, doc.body])]
        for (const name of views) ways.push((await rowsOf(port, `_design/${name}/_view/all`)).map(({ key, value }) => [key, value]))
        return ways.map(entries => Object.fromEntries(entries))
      },
      async extras (port) {
        const fileOf = async (name: string): Promise<string> => atob((await request(port, 'GET', `/${name}/doc?attachments=true`))._attachments.file.data)
        const found = [await request(port, 'GET', '/_all_dbs'), await fileOf('idle'), await fileOf('later')]
        return [found, [['_replicator', '_users', 'idle', 'later', 'shop'], 'idle', 'later']]
      }
    }
  }
}

/**
 * Yjs has no acknowledgement, so an edit counts once a second client has seen it. The server forwards an edit before it
 * stores it, and relies on the editor to send it again after a reconnection. So the editor keeps its document until the
 * next `read()`. That closes all connections, which makes the server load the document from Level, behind its queued
 * writes. From then on, only the server has those edits.
 */
export function yjsServer (): RealProgram {
  const project = installFromNpm('y-websocket-server-0.1.1', ['@y/websocket-server@0.1.1', 'y-websocket@3.0.0', 'yjs@13', 'ws@8'])
  const library = createRequire(join(project, 'package.json'))
  const [{ Doc }, { WebsocketProvider }, WebSocketPolyfill] = ['yjs', 'y-websocket', 'ws'].map(name => library(name))
  const open = new Set<Connection>()

  class Connection {
    readonly port: number
    readonly map: any
    readonly #provider: any
    readonly #closed: Promise<unknown>

    constructor (port: number, doc: any) {
      this.port = port
      this.map = doc.getMap('records')
      this.#provider = new WebsocketProvider(`ws://${host}:${port}`, 'room', doc, { WebSocketPolyfill, disableBc: true })
      // The test chooses the next server, so the provider must not reconnect.
      this.#provider.shouldConnect = false
      this.#closed = new Promise(resolve => this.#provider.ws.once('close', resolve)).then(() => {
        open.delete(this)
        this.#provider.destroy()
        this.#provider.awareness.destroy()
      })
      open.add(this)
    }

    async until (condition: () => boolean): Promise<void> {
      await eventually(() => {
        if (!open.has(this)) throw new Error('The server has closed the connection')
        return condition()
      }, REQUEST_MS)
    }

    close (): Promise<unknown> {
      this.#provider.ws?.close()
      return this.#closed
    }
  }

  async function load (port: number): Promise<Records> {
    const reader = new Connection(port, new Doc())
    // The server reports a sync before it has loaded the document, which then arrives as one update.
    await reader.until(() => reader.map.size > 0).finally(() => reader.close())
    return reader.map.toJSON()
  }

  let edited = new Doc()
  let pair: Connection[] = []
  return {
    project,
    declaration: '--level',
    start: port => ({ command: [join(project, 'node_modules/.bin/y-websocket')], env: { HOST: host, PORT: port, YPERSISTENCE: 'data' } }),
    client: {
      async write (port, id, body) {
        if (pair[0]?.port !== port || pair.some(connection => !open.has(connection))) pair = [edited, new Doc()].map(doc => new Connection(port, doc))
        const [editor, viewer] = pair as [Connection, Connection]
        editor.map.set(id, body)
        await viewer.until(() => viewer.map.has(id))
      },
      async read (port) {
        await Promise.all([...open].map(connection => connection.close()))
        // Edits that arrive during a load are queued only after it, so the first of these loads can overtake them.
        await load(port)
        const records = await load(port)
        edited = new Doc()
        return [records]
      }
    }
  }
}
