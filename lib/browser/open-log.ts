import { codes, ReplicatorError } from '../base/errors.ts'
import type * as files from '../store/open-log.ts'
import { StoreMedium } from '../store/store-medium.ts'

// Stubs that keep the file log out of browser bundles.

export const fileLog: typeof files.fileLog = () => {
  throw new ReplicatorError(codes.notSupported, 'There are no files in a browser: the log is in the store')
}

export const openLog: typeof files.openLog = async store => new StoreMedium(store)
