/** The manual's check before the last round of a rotation, on a node that reads its secrets as `serve` does. */
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import type { Flags } from '../../../../lib/tools/command/serve/options.ts'
import { memberSecrets } from '../../../../lib/tools/command/serve/secrets.ts'
import { defer, manual, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000
const [OLD, NEW] = ['0b7e5d1c9a3f48e2b6d0c4a8f1e3975d', '5f2a8c0e4b6d1937a5c3e1f0d8b6a492']

for (const [newEnd, oldEnd] of [['\n', '\n'], ['', ''], ['\n', ''], ['', '\n']]) {
  test(`the check finds the old secret with line ends ${JSON.stringify([newEnd, oldEnd])}`, { timeout }, async t => {
    const printed = /grep '(.+)'/.exec(manual('docs/security.md').block('old secret'))![1]!
    const pattern = new RegExp(printed)
    const directory = await tempDirectory(t)
    const [newFile, oldFile] = [join(directory, 'new'), join(directory, 'old')]
    await writeFile(newFile, NEW + newEnd)
    await writeFile(oldFile, OLD + oldEnd)
    const flags = { 'secret-file': [newFile, oldFile] } as unknown as Flags
    const node = Replicator(new MemoryLevel(), { secret: await memberSecrets(flags, false, {}) })
    defer(t, () => node.db.close())
    const { address } = await node.listen(0, '127.0.0.1')
    const server = createServer(monitor(node)).listen(0, '127.0.0.1')
    defer(t, () => { server.close().closeAllConnections() })
    await once(server, 'listening')

    const counts: number[] = []
    for (const secret of [NEW, NEW + newEnd, OLD, OLD + oldEnd]) {
      const observer = Replicator(new MemoryLevel(), { role: 'observer', peers: [address], secret })
      defer(t, () => observer.db.close())
      await observer.ready()
      const metrics = await (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/metrics`)).text()
      const lines = metrics.split('\n').filter(line => pattern.test(line) && line.includes('_connections'))
      counts.push(lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0))
    }
    t.deepEqual(counts, [0, 0, 1, 2], 'it counts both forms of the old secret, and none of the new one')
    t.deepEqual(node.stats().secrets.map(({ connections }) => connections), [2, 2], 'each file has one number')
  })
}
