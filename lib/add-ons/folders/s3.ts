import type { Folder } from './folder.ts'
import { BucketFolder } from './s3-bucket.ts'
import type { BucketOptions } from './s3-client.ts'

export type { BucketOptions, Credentials } from './s3-client.ts'

/** A bucket of Amazon S3, or of a compatible service. Needs the package `aws4fetch`. */
export function s3 (options: BucketOptions): Folder {
  return new BucketFolder(options)
}
