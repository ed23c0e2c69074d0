/** What Linux tells of other processes. Elsewhere, and for the processes of other users, these find nothing. */
import { readdir, readFile, readlink } from 'node:fs/promises'
import { unless } from '../files/disk.ts'

/** The errors of `/proc` on other systems, and for a process that has ended or belongs to another user. */
const UNREADABLE = ['ENOENT', 'ESRCH', 'EACCES', 'EPERM']

export async function readProc (path: string): Promise<string> {
  return await unless(UNREADABLE, readFile(`/proc/${path}`, 'latin1')) ?? ''
}

export async function listProcesses (): Promise<string[]> {
  return (await unless(UNREADABLE, readdir('/proc')) ?? []).filter(name => /^\d+$/.test(name))
}

/** The path of each open file of a process, by its descriptor. */
export async function openFilesOf (pid: string): Promise<Map<string, string>> {
  const descriptors = await unless(UNREADABLE, readdir(`/proc/${pid}/fd`)) ?? []
  return new Map(await Promise.all(descriptors.map(async fd =>
    [fd, await unless(UNREADABLE, readlink(`/proc/${pid}/fd/${fd}`)) ?? ''] as const)))
}
