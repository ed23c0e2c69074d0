// A program of 1.0.0-rc.1 that uses what that release has added: collections, the state of a copy, and `location`.
import type { CompatOptions, OldStore } from 'quorum-level/compat'
import { compatLevel } from 'quorum-level/compat'
import type { Collection, Copy, CopyStateSnapshot } from 'quorum-level/live/client'
import { collection, copyState } from 'quorum-level/live/client'
import type { DiskBehaviour } from 'quorum-level/sim'

declare const copy: Copy<string, { title: string }>
const todos: Collection<string, { title: string }> = collection(copy, { gte: 'todo/', lt: 'todo0' })
export const titles: string[] = todos.getSnapshot().values.map(({ title }) => title)
export const unsubscribe: () => void = todos.subscribe(() => todos.get('todo/1')?.title)
export const state: CopyStateSnapshot = copyState(copy).getSnapshot()

declare const store: OldStore
const options: CompatOptions<string, string> = { location: './data' }
export const db = compatLevel(store, options)

export const disk: Partial<DiskBehaviour> = { lateReads: true, reorders: true }
