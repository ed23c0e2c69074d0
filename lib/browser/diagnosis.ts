import type * as diagnosis from '../net/diagnosis.ts'

export const explainFailure: typeof diagnosis.explainFailure = ({ code, message, name }) => message || code || name
export const refuseForeignProtocol: typeof diagnosis.refuseForeignProtocol = () => null
export const isHttpCheck: typeof diagnosis.isHttpCheck = () => false
