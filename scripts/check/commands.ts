/**
 * Runs the sessions of docs/reference/commands.md, in a folder with the installed package, against three nodes that
 * run the smallest example.
 */
import { spawn, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'

/** What the manual says, and what it is here. */
const places = [
  ['/mnt/disk/backup/shop', 'backup'],
  ['db1:3000 db2:3000', 'localhost:3001 localhost:3002'],
  ['x.y.z', JSON.parse(readFileSync('package.json', 'utf8')).version as string]
] as const

/** What differs from run to run. */
const different = [
  // The first scrub may not have ended yet.
  [/\S+ \S+ ago, clean|none yet/g, 'SCRUB'],
  // The machine may be busy.
  [/^db\d is slow: .*\n/gm, ''],
  // Who coordinates, and in which order the three were written.
  [/, coordinator|(?<=greeting) \d/g, ''],
  [/(db\d|^) +\d+(?= )/gm, '$1 POSITION'],
  [/(epoch|position) \d+|positions \d+ to \d+/g, 'POSITION'],
  [/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME'],
  [/\b[0-9a-f]{8,}\b/g, 'ID'],
  [/\d[\d.,]* (m?s|[kMGT]?B)\b/g, 'SIZE'],
  // A latency is shown only after a slow start.
  [/ - /g, ' SIZE '],
  // Columns are as wide as what is in them.
  [/ +/g, ' '],
  [/^ | $/gm, '']
] as const

function comparable (text: string): string {
  return different.reduce((text, [what, instead]) => text.replaceAll(what, instead), text).trim()
}

export async function checkCommands (project: string): Promise<void> {
  const manual = places.reduce(
    (text, [there, here]) => text.replaceAll(there, here),
    readFileSync('docs/reference/commands.md', 'utf8')
  )
  const sessions = [...manual.matchAll(/```\n\$ npx quorum-level (.*)\n([^]*?)```/g)]
    // These need other data: `test/cluster/on-call.test.ts` runs them.
    .filter(([, command = '']) => !command.includes(' db1:9000'))
    // A node never ends: `test/cluster/serve-command.test.ts` runs it.
    .filter(([, command = '']) => !command.startsWith('serve '))
  if (sessions.length < 6) throw new Error('docs/reference/commands.md shows no commands')

  // `check` needs an admin token, which the example lacks.
  const adminToken = randomBytes(16).toString('hex')
  const example = readFileSync('examples/smallest.js', 'utf8').replace('{ others:', `{ adminToken: '${adminToken}', others:`)
  writeFileSync(join(project, 'smallest.mjs'), example)
  writeFileSync(join(project, 'token'), adminToken)
  const nodes = ['1', '2', '3'].map(number =>
    spawn(process.execPath, ['smallest.mjs', number], { cwd: project, stdio: ['ignore', 'pipe', 'inherit'] })
  )
  try {
    // Each prints a line when its write is committed.
    await Promise.all(
      nodes.map(async ({ stdout }) => {
        for await (const chunk of stdout) if (String(chunk).includes('http://')) return
      })
    )
    let moment = ''
    for (const [, command = '', output = ''] of sessions) {
      const { code, stdout } = await run(project, command.replace(/(?<=--to ).*/, moment))
      if (code !== 0 || comparable(stdout) !== comparable(output)) {
        throw new Error(`The reference has another output than '${command}', which ended with ${code}:\n${stdout}`)
      }
      // The last one that was told can be restored.
      moment = stdout.match(/\d{4}-\d\d-\d\dT[\d:.]+Z/g)?.at(-1) ?? moment
    }
    const metrics = await (await fetch('http://localhost:9001/metrics')).text()
    if (!metrics.includes('\nquorum_level_members 3\n')) throw new Error(`The metrics are wrong: ${metrics}`)
  } finally {
    for (const node of nodes) node.kill()
  }

  const { stdout } = spawnSync('npx quorum-level demo', {
    cwd: project,
    shell: true,
    encoding: 'utf8',
    input: 'put a x 1\nget b x\nquit\n'
  })
  if (!stdout.includes('get b x: 1')) throw new Error(`The demo does not work: ${stdout}`)
}

async function run (project: string, command: string): Promise<{ code: number, stdout: string }> {
  const child = spawn(join(project, 'node_modules/.bin/quorum-level'), command.split(' '), {
    cwd: project,
    stdio: ['ignore', 'pipe', 'inherit'],
    timeout: 300_000
  })
  // It goes on until somebody stops it.
  if (command.startsWith('archive ')) child.stdout.once('data', () => { child.kill('SIGINT') })
  const [stdout, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')])
  return { code, stdout }
}
