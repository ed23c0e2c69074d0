import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import aws4 from 'aws4'
import { AwsClient } from 'aws4fetch'
import type { Test } from 'tape'
import type { Random } from '../../../../lib/tools/sim/random.ts'

export const credentials = { accessKeyId: 'S3RVER', secretAccessKey: 'S3RVERS3RVER' }

/** Listens on this machine. Returns its address. */
export async function listen (t: Test, server: Server): Promise<string> {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => { server.close().closeAllConnections() })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A bucket `backups`, in MinIO if that can be had. Returns the address of the server. */
export async function serveBucket (t: Test): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  const minio = execFileSync(process.execPath, ['scripts/programs/install-minio.js'], { encoding: 'utf8' }).trim()
  if (minio === '') return await serveImitation(t, directory)
  const { accessKeyId, secretAccessKey } = credentials
  const env = { HOME: directory, MINIO_UPDATE: 'off', MINIO_ROOT_USER: accessKeyId, MINIO_ROOT_PASSWORD: secretAccessKey, MINIO_BROWSER: 'off' }
  const port = await start(t, directory, minio, ['server', directory, '--address', '127.0.0.1:0'], env)
  const endpoint = `http://127.0.0.1:${port}`
  const client = new AwsClient({ ...credentials, service: 's3', region: 'us-east-1' })
  const { ok, status } = await client.fetch(`${endpoint}/backups`, { method: 'PUT' })
  if (!ok) throw new Error(`MinIO answers ${status}`)
  return endpoint
}

/** Runs a server until the test ends, and removes its directory then. Returns its port. */
async function start (t: Test, directory: string, program: string, args: string[], env = {}): Promise<number> {
  const child = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe'] })
  t.teardown(async () => {
    child.kill()
    if (child.exitCode === null) await once(child, 'exit')
    await rm(directory, { recursive: true })
  })
  const output = new PassThrough()
  child.stdout.pipe(output, { end: false })
  child.stderr.pipe(output, { end: false })
  child.on('close', () => { output.end() })
  let said = ''
  for await (const line of createInterface(output)) {
    said += `${line}\n`
    const port = /(?:listening on|API:) .*:(\d+)/.exec(line)?.[1]
    if (port === undefined) continue
    output.resume()
    return Number(port)
  }
  throw new Error(`${program} ends before it listens: ${said}`)
}

/** The package s3rver takes any signature, so there is a gate before it that looks at them. */
async function serveImitation (t: Test, directory: string): Promise<string> {
  // It makes the tokens of listings with a cipher that Node.js has only if asked.
  const args = ['--openssl-legacy-provider', 'node_modules/s3rver/bin/s3rver.js', '-d', directory, '-a', '127.0.0.1', '-p', '0', '--silent', '--configure-bucket', 'backups']
  const port = await start(t, directory, process.execPath, args)
  return await listen(t, createServer((incoming, response) => {
    if (!isSigned(incoming)) {
      incoming.resume().on('end', () => { response.writeHead(403).end('<Error><Code>SignatureDoesNotMatch</Code></Error>') })
      return
    }
    const { method, url, headers } = incoming
    incoming.pipe(request({ port, host: '127.0.0.1', method, path: url, headers }, answer => {
      response.writeHead(answer.statusCode ?? 500, answer.headers)
      answer.pipe(response)
    }))
  }))
}

/** Another library makes the same signature. */
function isSigned ({ method = '', url = '', headers }: IncomingMessage): boolean {
  const { authorization = '' } = headers
  const signed = /SignedHeaders=([^,]+)/.exec(authorization)?.[1]?.split(';') ?? []
  const again = aws4.sign({
    method, path: url, host: headers.host ?? '', service: 's3', region: 'us-east-1', headers: Object.fromEntries(signed.map(name => [name, headers[name] as string]))
  }, credentials)
  return again.headers?.Authorization === authorization
}

export interface Proxy {
  endpoint: string
  /** Every request so far. */
  seen: IncomingMessage[]
  /** Returns true if it has answered. Otherwise the request goes to the service, with `rewrite` for its answer. */
  intercept: (incoming: IncomingMessage, response: ServerResponse) => boolean
  rewrite: (answer: IncomingMessage, incoming: IncomingMessage) => void
}

/** A proxy in front of a service on this machine. It passes on the Host header, so signatures hold. */
export async function proxyOf (t: Test, service: string): Promise<Proxy> {
  const proxy: Proxy = { endpoint: '', seen: [], intercept: () => false, rewrite: () => {} }
  proxy.endpoint = await listen(t, createServer(async (incoming, response) => {
    const body = await buffer(incoming)
    proxy.seen.push(incoming)
    if (proxy.intercept(incoming, response)) return
    const { method, url: path, headers } = incoming
    request({ host: '127.0.0.1', port: new URL(service).port, method, path, headers }, answer => {
      proxy.rewrite(answer, incoming)
      answer.pipe(response.writeHead(answer.statusCode ?? 500, answer.headers))
    }).on('error', () => { response.destroy() }).end(body)
  }))
  return proxy
}

export interface StrictBucket {
  readonly endpoint: string
  /** How many uploads it has refused. */
  refused: number
}

/**
 * The service as a locked bucket behind a strict gateway: it refuses overwrites, and `start-after` beside a token. If
 * `losesReply` says so, it stores an upload and cuts the connection.
 */
export async function strictBucketOf (t: Test, service: string, losesReply: () => boolean): Promise<StrictBucket> {
  const proxy = await proxyOf(t, service)
  const bucket = { endpoint: proxy.endpoint, refused: 0 }
  const stored = new Set<string>()
  proxy.intercept = ({ method, url = '' }, response) => {
    const { pathname, searchParams } = new URL(url, service)
    const refuse = (status: number, code: string): true => {
      response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`)
      return true
    }
    if (searchParams.has('start-after') && searchParams.has('continuation-token')) return refuse(400, 'InvalidArgument')
    if (method !== 'PUT' || !stored.has(pathname)) return false
    // Each service has a status and a code of its own.
    return bucket.refused++ % 2 === 0 ? refuse(403, 'RetentionPolicyNotMet') : refuse(409, 'ObjectLockedByBucketPolicy')
  }
  proxy.rewrite = ({ statusCode = 500 }, { method, url = '', socket }) => {
    if (statusCode >= 300) return
    const { pathname } = new URL(url, service)
    if (method === 'DELETE') stored.delete(pathname)
    if (method !== 'PUT') return
    stored.add(pathname)
    if (losesReply()) socket.destroy()
  }
  return bucket
}

/** For a search: half of its seeds get a strict bucket, which loses one reply in five. */
export async function drawBucket (t: Test, random: Random): Promise<string> {
  const service = await serveBucket(t)
  const own = random.fork()
  return own.chance(0.5) ? (await strictBucketOf(t, service, () => own.chance(0.2))).endpoint : service
}
