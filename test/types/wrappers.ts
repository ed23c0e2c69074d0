// Wrappers that take their types from the function that they wrap, and sources with only what a function needs.
import type { Replicator } from '../../index.ts'
import { live } from '../../lib/add-ons/live/index.ts'
import type { RunOnOneOptions } from '../../lib/add-ons/lock/index.ts'
import { runOnOne } from '../../lib/add-ons/lock/index.ts'
import { monitor } from '../../lib/add-ons/monitor/index.ts'

declare const replicator: Replicator<any>
declare const options: RunOnOneOptions
const job = async (): Promise<number> => 1

const monitored = (...args: Parameters<typeof monitor>): ReturnType<typeof monitor> => monitor(...args)
export const listener = monitored(replicator)

// @ts-expect-error a direct call with these options may resolve with undefined
export const direct: Promise<number> = runOnOne(replicator, 'job', job, options)

export const streams = live(replicator as Pick<typeof replicator, 'changes' | 'status' | 'sync' | 'task'>, { secret: '' })
