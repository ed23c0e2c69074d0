import { codes, ReplicatorError } from '../base/errors.ts'
import type * as folder from '../add-ons/exchange/folder/index.ts'

export const folderTransport: typeof folder.folderTransport & typeof folder.s3 = () => {
  throw new ReplicatorError(
    codes.notSupported,
    "There are no folders in a browser: give the exchange 'peers' and a 'transport' instead"
  )
}

export { folderTransport as s3 }
