/** Responses and errors from an S3 service or its proxy. */

export interface S3Response {
  /** Describes the request in error messages: `PUT shop/a.qla at s3.example.com`. */
  readonly request: string
  readonly status: number
  readonly headers: Headers
  readonly body: Buffer
}

/** A request for a bucket has failed. */
export class BucketError extends Error {
  override name = 'BucketError'
  /**
   * The service's error code, like `AccessDenied`, or the system's, like `ECONNREFUSED`. See
   * docs/reference/archive.md#retries-and-errors.
   */
  readonly code: string

  constructor (code: string, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** The service has answered with an error, or a redirect. */
export class RefusedError extends BucketError {
  override name = 'RefusedError'
  readonly status: number

  constructor (code: string, message: string, status: number) {
    super(code, message)
    this.status = status
  }
}

const entities: Readonly<Record<string, string>> = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" }

/** The texts of all elements with this name. */
export function valuesOf (element: string, xml: string): string[] {
  const values = [...xml.matchAll(new RegExp(`<${element}>([^<]*)</${element}>`, 'g'))].map(([, text = '']) => text)
  return values.map(text => text.replace(/&(#x[0-9a-f]+|#\d+|\w+);/gi, (whole, name: string) => {
    if (!name.startsWith('#')) return entities[name] ?? whole
    return String.fromCodePoint(name[1] === 'x' ? parseInt(name.slice(2), 16) : Number(name.slice(1)))
  }))
}
