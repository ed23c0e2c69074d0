export { assertOptions } from './options.ts'
