/** Images between a release and this version. Needs the git history. */
import { randomBytes } from 'node:crypto'
import { cpSync, existsSync, rmSync } from 'node:fs'
import fs from 'node:fs/promises'
import { basename, join } from 'node:path'
import { mock } from 'node:test'
import test from 'tape'
import type { Package } from '../../support/packages.ts'
import { versionPairs } from '../../support/packages.ts'
import type { Cast, SceneNode } from '../../support/scene.ts'
import { Scene } from '../../support/scene.ts'
import { defer, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 180_000
const patience = { readTimeoutMs: 60_000, writeTimeoutMs: 60_000, logBytesMax: 256 * 1024 }
const joiner = { ...patience, peers: [{ host: 'source', port: 3000 }] }
const steps = ['during-tables', 'before-switch', 'after-switch'] as const
const observer = { ...joiner, role: 'observer' } as const
/** Each step has an observer of its name, which crashes there. */
const cast: Cast = { source: patience, member: joiner, ...Object.fromEntries(steps.map(step => [step, observer])) }

/** Writes 6 MB, and goes on until the log lacks the first of it. */
async function fill (node: SceneNode): Promise<void> {
  const { applied } = node.stats()
  for (let i = 0; i < 16 || node.stats().logStart <= applied + 1; i++) await node.db.put(`key ${i}`, randomBytes(300_000).toString('base64'))
}

for (const [giver, taker] of versionPairs()) {
  test(`${giver.name} gives an image to ${taker.name}, and opens what that leaves in a crash`, { timeout }, async t => {
    const [giving, taking, crashes] = [await giver.load(), await taker.load(), await tempDirectory(t)]
    const scene = new Scene(giving.Replicator, cast, await tempDirectory(t))
    defer(t, () => scene.closeAll())
    // Nodes dial a member that is closed for its change of version.
    const onError = (error: Error): void => { if ((error as { code?: string }).code !== 'LEVEL_CONNECTION_LOST') t.error(error) }
    const source = scene.start('source').on('error', onError)
    await source.db.put('expiring', 'value', { ttlMs: 3_600_000 })
    await fill(source)

    // A copy of the directory at a step of the transfer is what a kill at that step leaves.
    const keep = (step: typeof steps[number], path: string): void => {
      const directory = join(scene.directory, step)
      if (!path.startsWith(directory) || existsSync(join(crashes, step))) return
      cpSync(directory, join(crashes, step), { recursive: true, verbatimSymlinks: true })
    }
    const { open, rename } = fs
    let [installs, tables] = [0, 0]
    defer(t, () => { mock.restoreAll() })
    mock.method(fs, 'open', async (...args: Parameters<typeof open>) => {
      const path = String(args[0])
      if (/quorum-level-images.*\.ldb$/.test(path) && ++tables === 2) keep('during-tables', path)
      return await open(...args)
    })
    mock.method(fs, 'rename', async (from: string, to: string) => {
      if (basename(from) !== 'next-current') return await rename(from, to)
      keep('before-switch', to)
      await rename(from, to)
      keep('after-switch', to)
      installs++
    })

    const assertCopy = async (name: string, { Replicator }: Package, message: string): Promise<void> => {
      const node = scene.start(name, {}, Replicator).on('error', onError)
      await node.ready()
      await node.sync()
      t.equal((await node.digest()).data, (await source.digest()).data, message)
      t.ok(Number(await node.timeLeft('expiring')) > 0, 'with its TTL')
      await eventually(() => !existsSync(join(scene.directory, name, 'quorum-level-images')))
    }
    for (const name of [...steps, 'member']) {
      const before = installs
      await assertCopy(name, taking, `${name} has the data`)
      t.equal(installs - before, 1, 'from an image')
      await scene.close(name)
      if (name !== 'member') {
        rmSync(join(scene.directory, name), { recursive: true })
        await rename(join(crashes, name), join(scene.directory, name))
      }
      await assertCopy(name, giving, 'the other version continues in its directory')
      if (name === 'after-switch' || name === 'member') t.equal(installs - before, 1, 'with the installed image')
      await scene.close(name)
    }
  })
}
