/** Validates bucket addresses and builds their URLs, without I/O. */

export interface Address {
  /** The bucket's name. With an `endpoint`, it may have capitals and underscores. */
  bucket: string
  /** The URL of an S3-compatible service other than Amazon's, such as `https://s3.example.com`. */
  endpoint?: string | undefined
  /**
   * The bucket's region. If the service reports a different region, the reported region is used. The option is required
   * for regions in China.
   * @defaultValue `'us-east-1'`
   */
  region?: string | undefined
  /** The prefix of all file names, such as `shop/`: letters, digits and `_.=-/`, ending in a slash. */
  prefix?: string | undefined
  /**
   * Whether the bucket is named in the path or in the host name.
   * @defaultValue `'virtual'` for Alibaba OSS, Tencent COS, and Amazon buckets without dots; else `'path'`
   */
  addressing?: 'path' | 'virtual' | undefined
}

export const DEFAULT_REGION = 'us-east-1'
/** Alibaba OSS and Tencent COS refuse path-style requests. */
const VIRTUAL_ONLY = /\.(aliyuncs|myqcloud)\.com$/

/** A region becomes part of a host name, so it must be a single label. */
export function isRegion (text: unknown): text is string {
  return typeof text === 'string' && /^[a-z0-9][a-z0-9-]{0,62}$/i.test(text)
}

export function isEndpoint (text: string): boolean {
  if (!URL.canParse(text)) return false
  const { protocol, username, password, search, hash } = new URL(text)
  return /^https?:$/.test(protocol) && username + password + search + hash === ''
}

/** Throws a TypeError that names the option. No message repeats an endpoint, which may hold a password. */
export function checkAddress ({ bucket, endpoint, region = DEFAULT_REGION, addressing }: Address): void {
  // Backblaze B2 allows capitals, and Google Cloud Storage underscores and long names.
  const names = endpoint === undefined ? /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/ : /^[a-z0-9][\w.-]{1,220}[a-z0-9]$/i
  if (typeof bucket !== 'string' || !names.test(bucket)) {
    throw new TypeError(
      `The option 'bucket' must be the name of a bucket: 3 to 63 ${endpoint === undefined ? 'lower-case ' : ''}` +
        'letters, digits, dots and dashes'
    )
  }
  if (endpoint !== undefined && !isEndpoint(endpoint)) {
    throw new TypeError("The option 'endpoint' must be like https://s3.example.com, without a login or a query")
  }
  if (endpoint === undefined && !isRegion(region)) {
    throw new TypeError(`The option 'region' must be like eu-central-1, not ${JSON.stringify(region)}`)
  }
  if (addressing === 'virtual' && endpoint !== undefined && /^([\d.]+|\[.*\])$/.test(new URL(endpoint).hostname)) {
    throw new TypeError("The addressing 'virtual' needs an endpoint with a host name, not an IP address")
  }
}

/** Validates the key prefix, and resolves `.` and `..` as URLs do, or listings would miss the files. */
export function keyPrefixOf (prefix: unknown): string {
  if (typeof prefix !== 'string' || (prefix !== '' && !/^[\w.=-][\w./=-]*\/$/.test(prefix))) {
    throw new TypeError(
      "The option 'prefix' must end with a slash, not begin with one, and have letters, digits, dots, dashes and " +
        `slashes only, unlike ${JSON.stringify(prefix)}`
    )
  }
  const parts: string[] = []
  for (const part of prefix.split('/')) {
    if (part === '..' && parts.pop() === undefined) throw new TypeError("The option 'prefix' leads out of the bucket")
    if (part !== '.' && part !== '..') parts.push(part)
  }
  return parts.join('/')
}

/** Returns the URL with a trailing slash. */
export function bucketUrl ({ bucket, endpoint, region = DEFAULT_REGION, addressing }: Address): string {
  const { protocol, host, hostname, pathname } = new URL(endpoint ?? `https://s3.${region}.${amazonDomain(region)}`)
  const path = pathname.replace(/\/?$/, '/')
  const isVirtualOnly = VIRTUAL_ONLY.test(hostname)
  // Amazon's wildcard certificate does not cover a name with dots.
  const isVirtual = endpoint === undefined ? !bucket.includes('.') : isVirtualOnly
  if (addressing === 'path' || (addressing === undefined && !isVirtual)) return `${protocol}//${host}${path}${bucket}/`
  return `${protocol}//${isVirtualOnly && host.startsWith(`${bucket}.`) ? '' : `${bucket}.`}${host}${path}`
}

function amazonDomain (region: string): string {
  if (region.startsWith('cn-')) return 'amazonaws.com.cn'
  return region.startsWith('eusc-') ? 'amazonaws.eu' : 'amazonaws.com'
}
