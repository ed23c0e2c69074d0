/** Runs docs/tutorial.md as it is printed, in one shell, and compares what each step prints with the page. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { text } from 'node:stream/consumers'

interface Step {
  readonly script: string
  /** A line `…` stands for any lines. */
  output: string
}

const SEPARATOR = '--- next step ---'
const TIMEOUT_MS = 300_000

function stepsOf (page: string): Step[] {
  const steps: Step[] = []
  for (const [, before = '', language, code = ''] of page.matchAll(/(?<=^(.*)\n\n)```(\w+)\n([^]*?)^```$/gm)) {
    if (language === 'output') (steps.at(-1) as Step).output = code
    else if (language === 'sh') steps.push({ script: code, output: '' })
    else steps.push({ script: `cat > ${/Save this as `(.+?)`/.exec(before)?.[1]} <<'END'\n${code}END\n`, output: '' })
  }
  return steps
}

function matches (printed: string, expected: string): boolean {
  const parts = expected.split('…\n').map(part => part.replace(/[^\w\s]/g, '\\$&').replaceAll('\\…', '.+'))
  return new RegExp(`^${parts.join('(?:.*\\n)+')}$`).test(printed)
}

/** Makes a page that names the published package install the build, which is what the check is about. */
export function withTarball (page: string): string {
  return page.replace(/(?<=^npm install (?:.* )?)quorum-level(?:@\S+)?(?=\s)/gm, '../quorum-level/quorum-level-*.tgz')
}

/** `folder` is empty. The tutorial expects the packed `tarball` in a clone there. */
export async function checkTutorial (folder: string, tarball: string): Promise<void> {
  mkdirSync(join(folder, 'quorum-level'), { recursive: true })
  copyFileSync(tarball, join(folder, 'quorum-level', basename(tarball)))
  const page = withTarball(readFileSync('docs/tutorial.md', 'utf8'))
  const steps = stepsOf(page)
  if (steps.length !== page.match(/^```(?!output)\w+$/gm)?.length) {
    throw new Error('docs/tutorial.md has a block that is not run')
  }

  const script = steps.map(step => `${step.script}echo '${SEPARATOR}'\n`).join('')
  // In a process group of its own, so that no node outlives a failure.
  const shell = spawn('bash', ['-c', script], { cwd: folder, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
  const killAll = (): void => {
    try {
      process.kill(-(shell.pid as number), 'SIGKILL')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
  }
  const timer = setTimeout(killAll, TIMEOUT_MS)
  const [stdout, stderr] = await Promise.all([text(shell.stdout), text(shell.stderr), once(shell, 'exit').then(killAll)])
  clearTimeout(timer)

  const printed = stdout.split(`${SEPARATOR}\n`)
  for (const [i, { script, output }] of steps.entries()) {
    if (i + 1 < printed.length && matches(printed[i] as string, output)) continue
    throw new Error(`This step of docs/tutorial.md:\n${script}printed:\n${printed[i]}\nAll errors:\n${stderr}`)
  }
}
