/** Reads a directory of the program for `adopt`, without changing it. Even opening it would rewrite its tables. */
import { mkdtemp, stat, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { quoted } from '../../../base/quoted.ts'
import { BYTES, rangeOf } from '../../../run/catalog.ts'
import { listProcesses, openFilesOf } from '../../../run/open-files.ts'
import { ENTRY_MAX } from '../../../run/protocol.ts'
import { TableChecker } from '../../../store/leveldb/checker.ts'
import { diagnoseDirectory } from '../../../store/leveldb/diagnosis.ts'
import { assertReadableLogs } from '../../../store/leveldb/readable-logs.ts'
import { keepAdvice } from '../../../store/store-error.ts'
import { withShadow } from '../admin/shadow.ts'
import { withTemporary } from '../admin/temporary.ts'
import { loadClassicLevel } from '../load-classic-level.ts'
import type { Output } from '../output.ts'
import type { DurableCopy } from './durable-copy.ts'

const READ = { entries: 10_000, bytes: 2 ** 20 }

/**
 * On Linux, rejects if a process has one of these directories open. Its lock does not always show that: a process loses
 * it when it copies the directory, or fails to open it a second time.
 */
export async function assertClosed (paths: readonly string[]): Promise<void> {
  const byLockFile = new Map(paths.map(path => [join(path, 'LOCK'), path]))
  for (const pid of await listProcesses()) {
    for (const file of (await openFilesOf(pid)).values()) {
      const path = byLockFile.get(file)
      if (path !== undefined) throw new Error(`${path} is in use by process ${pid}. Stop the program first`)
    }
  }
}

/** Runs `fn` while no program can open the directory. Node.js has no file locks, so an empty LevelDB holds it. */
export async function withLock<Result> (path: string, fn: () => Promise<Result>): Promise<Result> {
  const ClassicLevel = await loadClassicLevel()
  const holder = await mkdtemp(join(tmpdir(), 'quorum-level-lock-'))
  return await withTemporary(holder, async () => {
    await symlink(join(path, 'LOCK'), join(holder, 'LOCK'))
    const db = new ClassicLevel(holder)
    await db.open().catch(({ cause }: { cause: NodeJS.ErrnoException }) => {
      if (cause.code === 'LEVEL_LOCKED') throw new Error(`${path} is in use. Stop the program first`)
      throw new Error(`${path} cannot be locked: ${cause.message.split(holder).join(path)}`)
    })
    return await fn().finally(() => db.close())
  })
}

/** Changes whenever LevelDB opens the directory, since that replaces CURRENT. */
export async function versionOf (path: string): Promise<string> {
  const file = await stat(join(path, 'CURRENT'), { bigint: true }).catch(({ code }: NodeJS.ErrnoException) => code)
  return typeof file === 'object' ? `${file.ino} ${file.ctimeNs}` : String(file)
}

/** Verifies the directory, and copies its entries into the sublevel `name`. Resolves with their number. */
export async function copySource (name: string, path: string, copy: DurableCopy, output: Output): Promise<number> {
  await verify(name, path, output)
  const prefix = rangeOf(name).gte
  return await withShadow(path, async db => {
    const iterator = db.iterator<Buffer, Buffer>({ ...BYTES, highWaterMarkBytes: READ.bytes })
    let count = 0
    for (let entries; (entries = await iterator.nextv(READ.entries)).length > 0; count += entries.length) {
      for (const [key, value] of entries) {
        if (key.length > ENTRY_MAX.keyBytes || value.length > ENTRY_MAX.valueBytes) {
          throw new Error(
            `The entry ${quoted(key.toString('utf8', 0, 40))} of ${path} is too large to replicate: its key has ` +
              `${key.length} bytes, and its value ${value.length}. The limits are 64 KiB and 16 MiB`
          )
        }
        const flushed = copy.put(Buffer.concat([prefix, key]), value)
        if (flushed !== undefined) await flushed
      }
      output.count(() => `copying ${name}: ${count.toLocaleString('en')} entries`)
    }
    return count
  })
}

/** LevelDB's iterators verify no checksums, and skip what they cannot read. */
async function verify (name: string, path: string, output: Output): Promise<void> {
  await assertReadableLogs(path)
  for (const { kind, message } of await diagnoseDirectory(path, { sample: true })) {
    // The program would lose the same entries at its next start.
    if (kind === 'log-hole') output.note(message)
    else throw new Error(`${message}. ${keepAdvice}`)
  }
  const checker = new TableChecker(path)
  const tables = await checker.survey() ?? []
  for (const [i, table] of tables.entries()) {
    output.progress(`checking ${name}`, i / tables.length)
    await checker.check(table, async () => {}).catch(({ message }: Error) => {
      throw new Error(`${path} cannot be adopted: ${message}. ${keepAdvice}`)
    })
  }
}
