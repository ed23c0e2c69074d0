import createDebug from 'debug'

export const log = createDebug('quorum-level:net')
