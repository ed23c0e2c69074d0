/** The records and notices of the scrubber, between a release and this version. Needs the git history. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import * as layout from '../../../lib/store/layout.ts'
import * as records from '../../../lib/store/scrub-records.ts'
import { serve } from '../../support/serve-http.ts'
import type { Package, Version } from '../../support/packages.ts'
import { thisVersion, versionPairs } from '../../support/packages.ts'
import { importReleased } from '../../support/released.ts'
import { releaseNamed } from '../../support/releases.ts'
import { runCommand } from '../../support/run-command.ts'
import type { SceneNode } from '../../support/scene.ts'
import { casts, Scene } from '../../support/scene.ts'
import { defer, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 120_000
const adminToken = 'the-admin-token-of-this-test'

/** The record with which that version marks a repair as unfinished. */
async function repairRecord (version: Version): Promise<[Uint8Array, Uint8Array]> {
  const current = { ...layout, ...records }
  const { repairKey, encodeRepair } = version === thisVersion
    ? current
    : await importReleased<typeof current>(releaseNamed(version.name), ['lib/store/layout.ts', 'lib/store/scrub-records.ts'])
  return [repairKey, encodeRepair(Buffer.from('a-0'))]
}

for (const [writer, reader] of versionPairs()) {
  test(`${reader.name} reads the scrub records of ${writer.name}`, { timeout }, async t => {
    const [writing, reading] = [await writer.load(), await reader.load()]
    const scene = new Scene(reading.Replicator, casts.autopilot, await tempDirectory(t))
    defer(t, () => scene.closeAll())
    const [a] = await scene.startAll(['a', 'b', 'c']) as [SceneNode]
    await scene.write('a', a, 10)

    /** `entries` are written into the store of c meanwhile. */
    const restart = async ({ Replicator }: Package, ...entries: Array<[string | Uint8Array, string | Uint8Array]>): Promise<SceneNode> => {
      await scene.nodes.get('c')?.sync()
      await scene.close('c')
      if (entries.length > 0) {
        const raw = new ClassicLevel<Buffer, Buffer>(join(scene.directory, 'c'), { keyEncoding: 'buffer', valueEncoding: 'buffer' })
        for (const [key, value] of entries) await raw.put(Buffer.from(key), Buffer.from(value))
        await raw.close()
      }
      const node = scene.start('c', {}, Replicator).on('error', () => { /* A repair is reported as an error. */ })
      await node.ready()
      return node
    }

    let c = await restart(writing, ['a-3', 'a wrong value'])
    await c.scrub()
    await eventually(async () => (await c.scrub()).complete && c.stats().scrub.checkedAt !== null)
    const { repairs, checkedAt } = c.stats().scrub
    t.deepEqual([await c.db.get('a-3'), repairs?.keys], ['a-3', 1], 'members of the other version outvote it')

    c = await restart(reading)
    t.deepEqual([c.stats().scrub.repairs, c.stats().scrub.checkedAt], [repairs, checkedAt], 'the repair and the last scrub are known')
    const [{ url, close }, tokenFile] = [await serve(reading.monitor(c, { adminToken })), join(scene.directory, 'token')]
    defer(t, close)
    writeFileSync(tokenFile, adminToken)
    t.match((await runCommand(['scrub', url, '--overwritten', '--token-file', tokenFile])).stdout, /a-3.*a wrong value/)

    c = await restart(reading, await repairRecord(writer), ['a-7', 'not repaired yet'])
    t.equal(await c.db.get('a-7'), 'a-7', 'an unfinished repair ends before the first read')

    await scene.close('c')
    writeFileSync(join(scene.directory, 'c/CURRENT'), 'damaged')
    c = await restart(writing)
    const notices = (node: SceneNode): string => node.stats().scrub.damage.map(({ name, state }) => `${name} ${state}`).join()
    await eventually(() => notices(a) === 'c set-aside')
    c = await restart(reading)
    t.equal(await eventually(() => notices(c)), 'c set-aside', 'the notice of a set-aside outlasts the change of version')
    t.equal(await c.acknowledgeDamage(), 1)
    await eventually(() => notices(a) === '')
  })
}
