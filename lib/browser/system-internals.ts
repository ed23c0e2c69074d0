/**
 * This folder has the stand-ins that the `browser` field of `package.json` substitutes for server code. Each must offer
 * every export and member that shared code uses.
 */
import { PageRestarter } from '../replicator/life/page-restarter.ts'
import type * as system from '../replicator/system-internals.ts'

/** A browser has no directories and no file descriptors, and does not tell the size of its heap. */
export const systemInternals: typeof system.systemInternals = { restarter: host => PageRestarter.of(host) }
