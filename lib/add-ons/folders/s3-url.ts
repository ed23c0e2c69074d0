/** Builds bucket options from `s3://bucket/prefix` and the standard AWS environment variables. */
import { createRequire } from 'node:module'
import { isEndpoint } from './s3-address.ts'
import { BucketError } from './s3-response.ts'
import type { BucketOptions, Credentials } from './s3-client.ts'

export type Variables = Readonly<Record<string, string | undefined>>

const PROVIDER = '@aws-sdk/credential-provider-node'
const SET_KEYS = 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY'

export function bucketOptionsOf (url: string, env: Variables): BucketOptions {
  if (/[@?#]/.test(url)) {
    throw new TypeError(`An s3:// URL has only a bucket and a prefix: ${SET_KEYS}, AWS_REGION and AWS_ENDPOINT_URL`)
  }
  const [bucket = '', ...rest] = url.slice('s3://'.length).split('/')
  // Environment files may contain empty values and Windows line endings.
  const read = (name: string): string | undefined => env[name]?.trim() || undefined
  const variable = read('AWS_ENDPOINT_URL_S3') === undefined ? 'AWS_ENDPOINT_URL' : 'AWS_ENDPOINT_URL_S3'
  const endpoint = read(variable)
  if (endpoint !== undefined && !isEndpoint(endpoint)) {
    throw new TypeError(`${variable} is like https://s3.example.com: with http:// or https://, and without a login`)
  }
  const addressing = read('AWS_S3_ADDRESSING_STYLE')
  if (addressing !== undefined && addressing !== 'auto' && addressing !== 'path' && addressing !== 'virtual') {
    throw new TypeError(`AWS_S3_ADDRESSING_STYLE is auto, path or virtual, not '${addressing}'`)
  }
  return {
    bucket,
    prefix: rest.join('/').replace(/([^/])$/, '$1/'),
    endpoint,
    region: read('AWS_REGION') ?? read('AWS_DEFAULT_REGION'),
    addressing: addressing === 'auto' ? undefined : addressing,
    credentials: credentialsOf(read)
  }
}

function credentialsOf (read: (name: string) => string | undefined): BucketOptions['credentials'] {
  const [accessKeyId, secretAccessKey] = [read('AWS_ACCESS_KEY_ID'), read('AWS_SECRET_ACCESS_KEY')]
  if (accessKeyId !== undefined && secretAccessKey !== undefined) {
    return { accessKeyId, secretAccessKey, sessionToken: read('AWS_SESSION_TOKEN') }
  }
  // An incomplete key pair is a mistake, and must not fall back to other credentials.
  if (accessKeyId !== undefined || secretAccessKey !== undefined) {
    throw new TypeError(`For a bucket, ${SET_KEYS}: only one of them is set`)
  }
  try {
    createRequire(import.meta.url).resolve(PROVIDER)
  } catch (cause) {
    throw new TypeError(`For a bucket, ${SET_KEYS}, or install ${PROVIDER} to use a role or a profile`, { cause })
  }
  let provider: Promise<() => Promise<Credentials>> | undefined
  return async () => {
    // The provider caches the credentials, and renews them before they expire.
    provider ??= loadProvider()
    return await (await provider)().catch((cause: Error & { tryNextLink?: unknown }) => {
      // `tryNextLink: false` means that the provider chain has given up, so a prompt retry would not help.
      if (cause.tryNextLink !== false) throw cause
      throw new BucketError('InvalidCredentials', `${cause.message}. Use a role or profile, or ${SET_KEYS}`, { cause })
    })
  }
}

async function loadProvider (): Promise<() => Promise<Credentials>> {
  // `catch()` makes bundlers treat the package as optional.
  const { defaultProvider } = await import('@aws-sdk/credential-provider-node').catch((cause: Error) => {
    throw new BucketError('InvalidCredentials', `${PROVIDER} could not be loaded: ${cause.message}`, { cause })
  })
  return defaultProvider()
}
