import { codes, ReplicatorError } from '../base/errors.ts'
import type * as files from '../store/system-files.ts'

export const nodeFiles: typeof files.nodeFiles = async () => {
  throw new ReplicatorError(codes.notSupported, 'There are no files in a browser: the log is in the store')
}
