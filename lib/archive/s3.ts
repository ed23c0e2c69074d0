import type { AwsClient } from 'aws4fetch'
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Folder } from './folder.ts'

export interface Credentials {
  accessKeyId: string
  secretAccessKey: string
  sessionToken?: string | undefined
}

export interface BucketOptions {
  /** Its name. */
  bucket: string
  /** Of the service, like `https://s3.example.com`, if it is not Amazon's. */
  endpoint?: string | undefined
  /** Default: `us-east-1`, which most others accept. */
  region?: string | undefined
  /** What the names of all files begin with, like a directory: `shop/`. */
  prefix?: string | undefined
  /** Or a function that returns them, or a promise of them: it is called for each request. */
  credentials: Credentials | (() => Credentials | Promise<Credentials>)
}

const TRIES = 5
const FIRST_PAUSE_MS = 100
/** The time-out of an answer, and of each piece of it; a body that is sent adds to it. */
const ANSWER_MS = 60_000
const SLOWEST_BYTES_PER_MS = 64

/** A bucket of a service that speaks like Amazon's S3. Needs the package `aws4fetch`. */
export function s3 (options: BucketOptions): Folder {
  return new BucketFolder(options)
}

class BucketFolder implements Folder {
  readonly #url: string
  readonly #name: string
  readonly #prefix: string
  readonly #region: string
  readonly #credentials: () => Credentials | Promise<Credentials>

  constructor ({ bucket, endpoint, region = 'us-east-1', prefix = '', credentials }: BucketOptions) {
    if (typeof bucket !== 'string' || !/^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(bucket)) {
      throw new TypeError("The option 'bucket' must be the name of a bucket")
    }
    if (typeof prefix !== 'string' || (prefix !== '' && !/^[\w.=-][\w./=-]*\/$/.test(prefix))) {
      throw new TypeError(
        "The option 'prefix' must end with a slash, and have letters, digits, dots, dashes and slashes only"
      )
    }
    if (typeof credentials !== 'function' && typeof credentials?.accessKeyId !== 'string') {
      throw new TypeError("The option 'credentials' must have accessKeyId and secretAccessKey, or be a function")
    }
    this.#url = endpoint === undefined
      ? `https://${bucket}.s3.${region}.amazonaws.com/`
      : `${new URL(endpoint).href.replace(/\/$/, '')}/${bucket}/`
    this.#name = `s3://${bucket}/${prefix}`
    this.#prefix = prefix
    this.#region = region
    this.#credentials = typeof credentials === 'function' ? credentials : () => credentials
  }

  toString (): string {
    return this.#name
  }

  async list (): Promise<string[]> {
    const names: string[] = []
    let next: string | null = null
    do {
      const query = new URLSearchParams({ 'list-type': '2', delimiter: '/', prefix: this.#prefix })
      if (next !== null) query.set('continuation-token', next)
      const page = Buffer.from(await this.#ask('GET', `?${query.toString()}`)).toString()
      for (const key of valuesOf('Key', page)) names.push(key.slice(this.#prefix.length))
      const isTruncated = valuesOf('IsTruncated', page)[0] === 'true'
      next = isTruncated ? valuesOf('NextContinuationToken', page)[0] ?? null : null
      // A bucket that only seems to be empty, or to have no more, would be taken for one that has lost its files.
      if (!page.includes('</ListBucketResult>') || (isTruncated && next === null)) {
        throw new Error(`${this.#name} does not list its files like S3. Is the endpoint that of the service?`)
      }
    } while (next !== null)
    return names
  }

  async read (name: string): Promise<Uint8Array> {
    return await this.#ask('GET', this.#prefix + name)
  }

  async create (name: string, bytes: Uint8Array): Promise<void> {
    await this.#ask('PUT', this.#prefix + name, bytes)
  }

  async delete (name: string): Promise<void> {
    await this.#ask('DELETE', this.#prefix + name)
  }

  /** All requests may be repeated. */
  async #ask (method: string, path: string, body?: Uint8Array): Promise<Uint8Array> {
    for (let tries = 1; ; tries++) {
      const answer = await this.#askOnce(method, path, body).catch((error: Error) => error)
      if (answer instanceof Uint8Array) return answer
      if (tries === TRIES || !isPassing(answer)) throw answer
      await new Promise(resolve => { setTimeout(resolve, FIRST_PAUSE_MS * 4 ** (tries - 1) * (0.5 + Math.random())) })
    }
  }

  async #askOnce (method: string, path: string, body?: Uint8Array): Promise<Uint8Array> {
    const client = await clientOf({ ...await this.#credentials(), region: this.#region })
    const request = await client.sign(this.#url + path, {
      method,
      ...(body === undefined
        ? {}
        : { body: new Uint8Array(body), headers: { 'X-Amz-Content-Sha256': await digestOf(body) } })
    })
    const { response, answer } = await this.#fetch(request, Math.ceil((body?.length ?? 0) / SLOWEST_BYTES_PER_MS))
    if (!response.ok) {
      throw new RefusedError(
        `${this.#name} refuses ${method} ${path.replace(/\?.*/, '')}`,
        response.status,
        Buffer.from(answer).toString()
      )
    }
    return answer
  }

  /** A large file may take long, on a slow line or beside others, as long as more of it comes. */
  async #fetch (request: Request, sendingMs: number): Promise<{ response: Response, answer: Uint8Array }> {
    const controller = new AbortController()
    const wait = (ms: number): NodeJS.Timeout => setTimeout(() => {
      controller.abort(new Error(`${this.#name} has sent nothing for ${Math.round(ms / 1000)} s`))
    }, ms).unref()
    let timer = wait(ANSWER_MS + sendingMs)
    try {
      const response = await fetch(request, { signal: controller.signal })
      const pieces: Uint8Array[] = []
      for await (const piece of response.body ?? []) {
        clearTimeout(timer)
        timer = wait(ANSWER_MS)
        pieces.push(piece)
      }
      return { response, answer: Buffer.concat(pieces) }
    } finally {
      clearTimeout(timer)
    }
  }
}

/** An error of the service. */
class RefusedError extends Error {
  /** Like `AccessDenied`: see the documentation of the service. */
  readonly code: string
  readonly status: number

  constructor (what: string, status: number, xml: string) {
    const [code = `HTTP ${status}`] = valuesOf('Code', xml)
    const [message = ''] = valuesOf('Message', xml)
    super(`${what}: ${code}${message === '' ? '' : ` (${message})`}`)
    this.name = 'RefusedError'
    this.code = code
    this.status = status
  }
}

/** A retry may succeed: the service is busy, or the network was. */
function isPassing (error: Error): boolean {
  if (!(error instanceof RefusedError)) return !(error instanceof ReplicatorError)
  return error.status >= 500 || error.status === 429 || error.status === 408
}

async function clientOf (options: Credentials & { region: string }): Promise<AwsClient> {
  const { AwsClient } = await import('aws4fetch').catch((error: unknown) => {
    throw new ReplicatorError(codes.notSupported, "s3() needs the package 'aws4fetch': install it", { cause: error })
  })
  const { accessKeyId, secretAccessKey, sessionToken, region } = options
  return new AwsClient({
    accessKeyId,
    secretAccessKey,
    region,
    service: 's3',
    ...sessionToken === undefined ? {} : { sessionToken }
  })
}

async function digestOf (bytes: Uint8Array): Promise<string> {
  return Buffer.from(await crypto.subtle.digest('SHA-256', new Uint8Array(bytes))).toString('hex')
}

const entities: Readonly<Record<string, string>> = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" }

/** The texts of all elements with this name. */
function valuesOf (element: string, xml: string): string[] {
  const values = [...xml.matchAll(new RegExp(`<${element}>([^<]*)</${element}>`, 'g'))].map(([, text = '']) => text)
  return values.map(text => text.replace(/&(#x[0-9a-f]+|#\d+|\w+);/gi, (whole, name: string) => {
    if (!name.startsWith('#')) return entities[name] ?? whole
    return String.fromCodePoint(name[1] === 'x' ? parseInt(name.slice(2), 16) : Number(name.slice(1)))
  }))
}
