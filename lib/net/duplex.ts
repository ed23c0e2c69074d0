// Shared code imports Node.js streams only here. Browsers use `lib/browser/duplex.ts` instead.
export { Duplex } from 'node:stream'
