/** The lines of `docs/data.md`, run by bash and curl against `quorum-level serve`. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { chmod, mkdir, writeFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { compileCommand } from '../support/cluster/compile.ts'
import { defer, errorCode, eventually, manual, tempDirectory } from '../support/toolkit.ts'

const paths = ['docs/data.md', 'docs/reference/http.md']
const page = manual('docs/data.md')

/** In the manual, `…` stands for what differs each time. */
const patternOf = (shown: string): RegExp =>
  new RegExp(`^${shown.trim().split('…').map(part => part.replace(/[^\w\s]/g, '\\$&')).join('.+')}$`)

test('the HTTP API and the log of serve, as the manual has them', { timeout: 180_000 }, async (t) => {
  const cwd = await tempDirectory(t)
  const [port, monitorPort] = await freePorts(2)
  const local = (script: string): string => script.replaceAll('localhost:9000', `127.0.0.1:${monitorPort}`)
  const env = { PATH: process.env.PATH, TOKEN: '' }
  function start (script: string) {
    const child = spawn('bash', ['--norc', '-ec', local(script)], { cwd, env })
    const output = { stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr'] as const) child[name].on('data', data => { output[name] += data })
    const exited = once(child, 'close')
    defer(t, async () => { child.kill('SIGKILL'); await exited })
    return { child, output, exited }
  }
  const run = async (line: string): Promise<string> =>
    (await promisify(execFile)('bash', ['--norc', '-ec', local(page.block('function') + line)], { cwd, env })).stdout.replace(/^\n/gm, '').trim()

  await mkdir(join(cwd, 'data'))
  await chmod(join(cwd, 'data'), 0o755)
  const command = `exec '${process.execPath}' '${compileCommand()}' serve --json --name one --port ${port} --monitor ${monitorPort}`
  const node = start(page.block('start').replace('quorum-level serve', command))
  await eventually(() => node.output.stdout !== '' || node.child.exitCode !== null)
  env.TOKEN = readFileSync(join(cwd, 'tokens'), 'utf8').split('\n')[0]!

  const examples = paths.flatMap(path =>
    [...readFileSync(path, 'utf8').matchAll(/(?:<!-- runs: (\w+) -->\n)?```console/g)].map(([, name]) => [path, name!] as const))
  t.ok(examples.length >= 8)
  const watches = []
  for (const [path, name] of examples) {
    for (const [, line = '', shown = ''] of manual(path).block(name).matchAll(/^\$ (.*)\n([^$]*)/gm)) {
      if (name !== 'watch') {
        t.match(await run(line), patternOf(shown), line)
        continue
      }
      const watch = start(`exec ${line}`)
      const lines = (): string[] => watch.output.stdout.split('\n').slice(0, -1).filter(line => line !== '')
      await eventually(() => lines().length === 1)
      await run('db put \'{"sublevel":"users","entries":[{"key":"dan","value":"4"}]}\'')
      await eventually(() => lines().some(line => line.includes('dan')))
      t.match([lines()[0], lines().find(line => line.includes('dan'))].join('\n'), patternOf(shown), line)
      watches.push(watch)
    }
  }

  await writeFile(join(cwd, 'tokens'), 'the-next-token-of-this-test\n')
  await watches[0]!.exited
  t.match(watches[0]!.output.stdout, /LEVEL_UNAUTHORIZED/, 'a token whose line is gone loses its watch')
  t.match(await run('db get \'{"keys":[]}\''), /LEVEL_UNAUTHORIZED/)
  env.TOKEN = 'the-next-token-of-this-test'
  t.equal(await run('db get \'{"keys":["size"]}\''), '{"values":["9"]}')

  for (let i = 0; i < 3; i++) {
    const stranger = connect({ peers: [`127.0.0.1:${port}`], secret: 'not the secret of this node' })
    t.equal(await errorCode(stranger.get('size')), 'LEVEL_UNAUTHORIZED')
    await stranger.close()
  }
  node.child.kill()
  t.deepEqual(await node.exited, [0, null])
  const log = node.output.stderr.trim().split('\n').map(line => JSON.parse(line))
  const of = (event: string): any[] => log.filter(line => line.event === event)
  t.ok(log.every(({ time, level, message, node }) => time && level && message && node === 'one'), node.output.stderr)
  t.deepEqual([of('readable-directory'), (await stat(join(cwd, 'data'))).mode & 0o777], [[], 0o750])
  t.deepEqual(of('refused-secret').map(({ from, repeats }) => [from, repeats >= 2]), [['127.0.0.1', false], ['127.0.0.1', true]])
  t.equal(of('view')[0].coordinator, 'one')
  t.deepEqual([of('admin'), of('notready').filter(({ waitingFor }) => !waitingFor), log.at(-1).event], [[], [], 'exit'])
})
