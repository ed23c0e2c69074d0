// Wrappers that take their types from the function that they wrap, and sources with only what a function needs.
import type { Replicator } from '../../index.ts'
import type { Client } from '../../lib/add-ons/client/index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { live } from '../../lib/add-ons/live/index.ts'
import type { RunOnOneOptions } from '../../lib/add-ons/lock/index.ts'
import { runOnOne } from '../../lib/add-ons/lock/index.ts'
import { monitor } from '../../lib/add-ons/monitor/index.ts'

declare const replicator: Replicator<any>
declare const client: Client
declare const options: RunOnOneOptions
const job = async (): Promise<number> => 1

const monitored = (...args: Parameters<typeof monitor>): ReturnType<typeof monitor> => monitor(...args)
export const listener = monitored(replicator)

const connected = (...args: Parameters<typeof connect>): ReturnType<typeof connect> => connect(...args)
export const db = connected({ secret: '' })

type Arguments<Result> = Parameters<typeof runOnOne<Result>>
const run = <Result>(...args: Arguments<Result>): Promise<Result> => runOnOne(...args)
const runUntilClose = <Result>(...args: Arguments<Result>): Promise<Result | undefined> => runOnOne(...args)
export const results = [run(replicator, 'job', job), runUntilClose(client, 'job', job, { onClose: 'resolve' })]
export const on = (node: Arguments<number>[0]): Promise<number> => runOnOne(node, 'job', job)
export const using = (given: Arguments<number>[3]): Promise<number> => runOnOne(replicator, 'job', job, given)
// @ts-expect-error a direct call with these options may resolve with undefined
export const direct: Promise<number> = runOnOne(replicator, 'job', job, options)

export const streams = live(replicator as Pick<typeof replicator, 'changes' | 'status' | 'sync' | 'task'>, { secret: '' })
