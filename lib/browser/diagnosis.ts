import type * as diagnosis from '../net/diagnosis.ts'

export const explainFailure: typeof diagnosis.explainFailure = ({ code, message, name }) => message || code || name
export const refuseStranger: typeof diagnosis.refuseStranger = () => null
export const isHttpCheck: typeof diagnosis.isHttpCheck = () => false
