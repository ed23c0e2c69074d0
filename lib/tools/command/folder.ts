import { folderOf } from '../../add-ons/folders/folder.ts'
import type { Folder, Key } from '../../add-ons/archive/index.ts'
import { BucketFolder } from '../../add-ons/folders/s3-bucket.ts'
import { UsageError } from './command.ts'

/** Secrets are in the environment, since a list of processes shows the command line. */
export const environmentHelp =
  'FOLDER is a directory or s3://BUCKET/PREFIX. For a bucket, the command reads AWS_REGION and AWS_ENDPOINT_URL, ' +
  'and authenticates with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or with an IAM role. ' +
  "It reads the archive's encryption key from QUORUM_LEVEL_KEY."

/** Rejects if a bucket lacks its credentials or a package, so that a command ends before it has changed anything. */
export async function checkedFolderOf (text: string): Promise<Folder> {
  const folder = folderOf(text)
  if (folder instanceof BucketFolder) await folder.check()
  return folder
}

/** Reads the encryption key. An empty variable is an error, since setting it asks for encryption. */
export function keyOf ({ QUORUM_LEVEL_KEY: text } = process.env): Key | undefined {
  const key = text?.trim()
  if (key !== undefined && !/^[0-9a-f]{64}$/i.test(key)) {
    throw new UsageError('QUORUM_LEVEL_KEY must have 64 hex digits')
  }
  return key
}

/** The option `key` of an archive's calls, which is left out if the environment has no key. */
export function keyOptionOf (): { key?: Key } {
  const key = keyOf()
  return key === undefined ? {} : { key }
}
