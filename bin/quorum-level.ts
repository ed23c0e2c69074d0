#!/usr/bin/env node
/** The command `quorum-level`: see `docs/command.md`. */
import { nameIn, run } from '../lib/command/run.ts'
import { commands } from './commands.ts'

// A backup goes on, whether or not anybody can read how.
const goesOn = nameIn(process.argv.slice(2)) === 'archive'
process.stdout.on('error', ({ code, message }: NodeJS.ErrnoException) => {
  if (goesOn) return
  // A progress bar would stay in front of the prompt.
  if (process.stderr.isTTY) process.stderr.write('\r\u001b[K')
  // The reader of the output may have seen enough: `quorum-level log DIR | head`.
  if (code === 'EPIPE') process.exit()
  // By itself, Node.js would end with 1, which says that a cluster is not well.
  process.stderr.write(`quorum-level: The output could not be written: ${message}\n`)
  process.exit(2)
})
process.stderr.on('error', () => {})

process.exitCode = await run(commands, process.argv.slice(2))
// An upload that it has given up must not keep its supervisor from seeing the exit code.
if (goesOn) setTimeout(() => { process.exit() }, 1000).unref()
