/** The main entry point imports eventual consistency through this file alone, so that pages can leave it out. */
export { EventualReplicator } from './replicator.ts'
