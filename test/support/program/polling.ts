import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tape'
import { tempDirectory } from '../toolkit.ts'

/**
 * `raise` is a script that increments a key, and then publishes its value in a file. `code` is a program that does so
 * at its start, and then polls the key. Both print `stale` if they read less than was published before.
 */
export async function pollingWriter (t: Test): Promise<{ raise: string, code: string, published: string }> {
  const published = join(await tempDirectory(t), 'published')
  writeFileSync(published, '0')
  const raise = `
    const [db, published] = [new ClassicLevel('db'), ${JSON.stringify(published)}]
    async function read () {
      const floor = Number(fs.readFileSync(published, 'utf8'))
      const found = Number(await db.get('k') ?? 0)
      if (found < floor) console.log('stale', found, floor)
      return found
    }
    for (let i = 0; i < 10; i++) await read()
    await db.put('k', String(await read() + 1))
    fs.writeFileSync(published + '~', String(await read()))
    fs.renameSync(published + '~', published)`
  // It ignores SIGTERM for a while, so that it also polls during its stop.
  const code = `${raise}
    process.once('SIGTERM', () => setTimeout(process.exit, 300))
    console.log('up', process.pid)
    for (let turn = 0; ; turn++) {
      await read()
      if (turn === 20) console.log('polls')
      await sleep(5)
    }`
  return { raise, code, published }
}
