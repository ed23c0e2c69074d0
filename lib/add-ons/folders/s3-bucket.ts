/** A `Folder` on S3. Every response is validated, because a proxy's login page also has status 2xx. */
import { createHash, getFips } from 'node:crypto'
import { md5 } from '@noble/hashes/legacy.js'
import { checkAddress, keyPrefixOf } from './s3-address.ts'
import type { S3Response } from './s3-response.ts'
import { BucketError, RefusedError, valuesOf } from './s3-response.ts'
import type { BucketOptions } from './s3-client.ts'
import { S3Client } from './s3-client.ts'

export class BucketFolder {
  readonly #name: string
  readonly #prefix: string
  readonly #client: S3Client

  constructor (options: BucketOptions) {
    const { bucket, prefix = '' } = options
    checkAddress(options)
    this.#prefix = keyPrefixOf(prefix)
    this.#name = `s3://${bucket}/${prefix}`
    this.#client = new S3Client(this.#name, options)
  }

  /** Keeps the prefix as given, because this string is part of a lock name that all releases share. */
  toString (): string {
    return this.#name
  }

  /** Rejects if a package or the credentials are missing. Sends nothing to the service. */
  async check (): Promise<void> {
    await this.#client.check()
  }

  async list (): Promise<string[]> {
    return await this.#list('')
  }

  async listFrom (first: string): Promise<string[]> {
    // `start-after` is exclusive, so start slightly before `first`.
    return await this.#list('', first.slice(0, -1))
  }

  async read (name: string, bytesMax?: number): Promise<Uint8Array> {
    const answer = await this.#client.send('GET', this.#prefix + name, undefined, bytesMax)
    if (!isObject(answer)) throw this.#unexpected('does not send its files', answer)
    return answer.body
  }

  async create (name: string, bytes: Uint8Array): Promise<void> {
    const digest = md5Of(bytes)
    const upload = { body: bytes, md5: digest.toString('base64') }
    const answer = await this.#client.send('PUT', this.#prefix + name, upload).catch(async (error: unknown) => {
      // A bucket that forbids overwrites refuses a retried upload, with no standard code. So compare the stored file.
      const isRefusal = error instanceof RefusedError && error.status >= 400 && error.status < 500
      if (!isRefusal || !await this.#has(name, bytes)) throw error
      return null
    })
    if (answer === null) return
    const etag = etagOf(answer)
    if (etag === digest.toString('hex')) return
    if (etag !== null && answer.body.length === 0) {
      // The ETag is not the MD5 for encrypted objects, on some services, or from a plain web server.
      if (answer.headers.has('x-amz-server-side-encryption')) return
      const stored = await this.#client.send('GET', this.#prefix + name).catch(unlessMissing)
      if (stored?.body.equals(bytes) === true) return
    }
    throw this.#unexpected('does not confirm an upload', answer)
  }

  async delete (name: string): Promise<void> {
    // Google Cloud Storage answers 404 if the file is missing.
    const answer = await this.#client.send('DELETE', this.#prefix + name).catch(unlessMissing)
    if (answer === undefined || answer.status === 204) return
    if (answer.body.length === 0 && !(await this.#list(name)).includes(name)) return
    throw this.#unexpected('does not confirm a deletion', answer)
  }

  /** Whether the file exists with these bytes; false if reading fails. */
  async #has (name: string, bytes: Uint8Array): Promise<boolean> {
    const [stored] = await Promise.allSettled([this.#client.send('GET', this.#prefix + name, undefined, bytes.length)])
    return stored.status === 'fulfilled' && isObject(stored.value) && stored.value.body.equals(bytes)
  }

  /** Lists the names that begin with `start` and sort after `after`. */
  async #list (start: string, after = ''): Promise<string[]> {
    const names: string[] = []
    const prefix = this.#prefix + start
    const query = new URLSearchParams({ 'list-type': '2', delimiter: '/', prefix })
    if (after !== '') query.set('start-after', this.#prefix + after)
    for (;;) {
      const answer = await this.#client.send('GET', `?${query.toString()}`)
      const page = answer.body.toString()
      const keys = valuesOf('Key', page)
      const isTruncated = valuesOf('IsTruncated', page)[0] === 'true'
      const [next = ''] = valuesOf('NextContinuationToken', page)
      const isStuck = isTruncated && (next === '' || next === query.get('continuation-token'))
      // Reject a malformed or incomplete listing, which would look like lost files.
      if (!page.includes('</ListBucketResult>') || isStuck || keys.some(key => !key.startsWith(prefix))) {
        throw this.#unexpected('does not list its files', answer)
      }
      // Web consoles store a folder as an empty object with the name of the prefix.
      for (const key of keys) if (key !== this.#prefix) names.push(key.slice(this.#prefix.length))
      if (!isTruncated) return names
      // Some gateways refuse `start-after` together with a continuation token.
      query.delete('start-after')
      query.set('continuation-token', next)
    }
  }

  #unexpected (what: string, { request, status, headers, body }: S3Response): BucketError {
    const got = `HTTP ${status} with ${body.length} bytes of ${headers.get('content-type') ?? 'no type'}`
    return new BucketError(
      'UnexpectedResponse',
      `${this.#name} ${what} like S3: ${request} got ${got}${headers.has('etag') ? '' : ', and no ETag'}. ` +
        'Is the endpoint that of the service, and does no proxy ask for a login?'
    )
  }
}

/** Whether the response is a stored object, not a proxy's web page, which would look like a damaged file. */
function isObject (answer: S3Response): boolean {
  const type = answer.headers.get('content-type') ?? ''
  if (answer.status !== 200) return false
  if (type.endsWith('/octet-stream')) return true
  const etag = etagOf(answer)
  const isPage = /^text\/|html|json|xml/i.test(type) || /^\s*<[!?h]/i.test(answer.body.toString('utf8', 0, 64))
  return etag !== null && (!isPage || etag === md5Of(answer.body).toString('hex'))
}

function etagOf ({ headers }: S3Response): string | null {
  return headers.get('etag')?.replace(/^W\/|"/g, '').toLowerCase() || null
}

/** In FIPS mode, OpenSSL has no MD5. */
function md5Of (bytes: Uint8Array): Buffer {
  return getFips() === 1 ? Buffer.from(md5(bytes)) : createHash('md5').update(bytes).digest()
}

function unlessMissing (error: BucketError): undefined {
  if (error.code !== 'NoSuchKey') throw error
}
