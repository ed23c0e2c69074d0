import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { buildSync } from 'esbuild'
import test from 'tape'
import { choose } from '../../scripts/test/reach/choose.ts'
import { chosenForReach } from '../../scripts/test/reach/chosen.ts'
import { readLibrary } from '../../scripts/test/reach/functions.ts'
import { positionsPath } from '../../scripts/test/reach/recorder.ts'
import { select } from '../../scripts/test/select.ts'
import { tempDirectory } from '../support/toolkit.ts'

test('the choice takes the most new functions for each second, within the budget', { timeout: 30_000 }, async (t) => {
  const file = (name: string, cpuSeconds: number, functions: string) => ({ name, cpuSeconds, functions: [...functions] })
  const files = [file('dear', 9, 'abcdefgh'), file('known', 0, 'xy'), file('cheap', 1, 'abcx'), file('same', 2, 'abc'), file('poor', 30, 'z')]
  const chosen = (budget: number) => choose(files, new Set('xy'), budget).map(({ name, functions }) => `${name} ${functions.join('')}`)
  t.deepEqual(chosen(100), ['cheap abc', 'dear defgh'])
  t.deepEqual(chosen(11), ['cheap abc'])
})

test('each chosen file exists, and is in the selection', { timeout: 30_000 }, async (t) => {
  const { files } = select(['--ci'])
  t.deepEqual(chosenForReach.filter(name => !files.includes(`test/${name}.test.ts`)), [])
})

test('each file gets exactly the functions that it has called', { timeout: 60_000 }, async (t) => {
  const root = await tempDirectory(t)
  mkdirSync(join(root, 'lib'))
  writeFileSync(join(root, 'lib/a.ts'), [
    'export class A {',
    '  field = (): number => 1',
    '  static async method (): Promise<void> {}',
    '  get getter (): number { return 1 }',
    '}',
    'export const outer = () =>',
    '  () => 2',
    'export function unused (): void {}'
  ].join('\n'))
  writeFileSync(join(root, 'job.ts'), `
    import { startRecorder } from ${JSON.stringify(resolve('scripts/test/reach/recorder.ts'))}
    const record = await startRecorder('.')
    const { A, outer } = await import('./lib/a.ts')
    await A.method()
    const inner = outer()
    await record('first')
    console.log(new A().getter, inner(), await A.method())
    await record('second')`)
  const outdir = join(root, '.tmp/job-1')
  buildSync({ entryPoints: [join(root, 'job.ts')], outdir, bundle: true, splitting: true, format: 'esm', platform: 'node', sourcemap: 'external' })
  writeFileSync(join(root, 'package.json'), '{"type":"module"}')

  const library = readLibrary(root)
  const reachOf = (file: string) => JSON.parse(readFileSync(positionsPath(root, file), 'utf8')).flatMap((position: never) => library.functionAt(position) ?? []).sort()
  t.equal(library.functions.length, 6)
  for (const job of [join(outdir, 'job.js'), 'job.ts']) {
    execFileSync(process.execPath, [job], { cwd: root })
    t.deepEqual(reachOf('first'), ['lib/a.ts:3:3', 'lib/a.ts:6:22'], job)
    t.deepEqual(reachOf('second'), ['lib/a.ts:3:3', 'lib/a.ts:4:3', 'lib/a.ts:7:3'], job)
  }
})
