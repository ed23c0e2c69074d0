import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import { commands } from '../../bin/commands.ts'
import { run } from '../../lib/tools/command/run.ts'

export interface Ended {
  code: number
  stdout: string
  stderr: string
}

export interface Program {
  commands: typeof commands
  run: typeof run
}

/** What `quorum-level` does with these words, in this process. `terminal`: a person sees it, and types `input`. */
export async function runCommand (
  words: readonly string[], terminal = false, input: string | Uint8Array = '', program: Program = { commands, run }
): Promise<Ended> {
  const stdout = new PassThrough()
  const stderr = Object.assign(new PassThrough(), { isTTY: terminal })
  const stdin = Object.assign(new PassThrough().end(input), { isTTY: terminal })
  const texts = Promise.all([text(stdout), text(stderr)])
  const code = await program.run(program.commands, words, { stdout, stderr, stdin })
  stdout.end()
  stderr.end()
  const [out, err] = await texts
  return { code, stdout: out, stderr: err }
}
