/** Whatever the program's layout, the flags that `adopt` prints declare every file, and give up no Level directory. */
import { execFileSync } from 'node:child_process'
import { chmodSync, chownSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import test from 'tape'
import { Layout } from '../../../lib/run/declarations.ts'
import { leftOutDirectories, readDeclaredFiles } from '../../../lib/tools/command/program/adopt-files.ts'
import { readDeclarations } from '../../../lib/tools/command/program/flags.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { compileText } from '../../support/cluster/compile.ts'
import { testIf } from '../../support/conditional-test.ts'
import { searchSeeds } from '../../support/tier.ts'
import { tempDirectory } from '../../support/toolkit.ts'

const timeout = 120_000
const skip = process.platform === 'win32'
const FOLDERS = ['shop', 'my files', 'data', 'locks', "it's"]
const FILES = ['id.key', 'state', 'a=b', 'größe', '$HOME', 'quorum-level.json', '-x', 'a*']
const MANY = { type: 'string', multiple: true, default: [] as string[] } as const

function write (path: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, 'some words')
}

function layoutOf (cwd: string, args: string[]): Promise<Layout> {
  const { values } = parseArgs({ args, options: { level: MANY, 'level-folder': MANY, file: MANY, local: MANY } })
  return Layout.resolve(readDeclarations(values), join(cwd, '../node'), cwd)
}

const refusalOf = (layout: Layout): Promise<string> => readDeclaredFiles(layout, false).then(() => '', ({ message }) => message)

test('the printed flags are accepted, and leave each Level directory replicated', { timeout, skip }, async t => {
  const top = await tempDirectory(t)
  for (const seed of searchSeeds(100, 3)) {
    const random = new Random(seed)
    const cwd = join(top, String(seed), 'app')
    const somewhere = (least: number): string =>
      join(cwd, 'state', ...Array.from({ length: least + random.below(3) }, () => random.pick(FOLDERS)))
    const directories = Array.from({ length: 3 }, () => somewhere(1))
    for (const path of directories) write(join(path, 'CURRENT'))
    for (let i = 0; i < 6; i++) write(join(somewhere(0), random.pick(FILES)))

    const args = [random.pick(['--level', '--level-folder']), './state']
    let refusal = ''
    for (let round = 0; round < 5 && (refusal = await refusalOf(await layoutOf(cwd, args))) !== ''; round++) {
      const offers = refusal.split('\n').slice(1).map(line => [...line.matchAll(/(?:add|or) (--.*?)(?= if |$)/g)].map(([, flag]) => flag))
      const flags = new Set(offers.map(flags => random.pick(flags)))
      args.push(...execFileSync('sh', ['-c', `printf '%s\\0' ${[...flags].join(' ')}`], { encoding: 'utf8' }).split('\0').slice(0, -1))
    }
    const layout = await layoutOf(cwd, args)
    const givenUp = directories.filter(path => layout.nameAt(path) === undefined)
    t.same([refusal, givenUp, await leftOutDirectories(layout)], ['', [], []], `seed ${seed}: ${args.join(' ')}`)
  }
})

testIf(process.getuid?.() === 0, 'root, to be two users')("another user's file counts if this one may write it", { timeout }, async t => {
  const top = await tempDirectory(t)
  const USER = 54_321
  const modes = { 'old/shared.key': 0o660, 'old/foreign': 0o644, 'app/shared.key': 0o660, 'app/code.js': 0o664 }
  for (const [path, mode] of Object.entries(modes)) {
    write(join(top, path))
    // As Kubernetes does for fsGroup.
    chownSync(join(top, path), 0, USER)
    chmodSync(join(top, path), mode)
  }
  chmodSync(top, 0o755)
  const program = compileText(`
    import { Layout } from './lib/run/declarations.ts'
    import { existingStrays } from './lib/run/stray-files.ts'
    process.setgroups([])
    process.setgid(${USER})
    process.setuid(${USER})
    const declared = ['old/data', 'app/data'].map((path, i) => ({ kind: 'directory', name: 'd' + i, path: process.argv[2] + '/' + path }))
    for await (const { path } of existingStrays(await Layout.resolve(declared, '../node'))) console.log(path)`)
  const found = execFileSync(process.execPath, [program, top], { cwd: join(top, 'app'), encoding: 'utf8' })
  t.same(found.trim().split('\n').sort(), [join(top, 'app/shared.key'), join(top, 'old/shared.key')])
})
