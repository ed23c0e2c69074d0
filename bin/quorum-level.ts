#!/usr/bin/env node
/** The command `quorum-level`: see `docs/command.md`. */
import { unrefTimer } from '../lib/base/env.ts'
import { commandNameOf, run } from '../lib/tools/command/run.ts'
import { commands } from './commands.ts'

const name = commandNameOf(process.argv.slice(2)) ?? ''
/** The reader of these may have seen enough, as in `quorum-level log DIR | head`. */
const listings = ['log', 'sql', 'get', 'scan', 'watch', 'dump']
/** What a shell reports of a program that SIGPIPE has ended. */
const BROKEN_PIPE = 141

// A node and a backup go on, whether or not anybody reads their output.
const isDaemon = name === 'archive' || name === 'serve'
process.stdout.on('error', ({ code, message }: NodeJS.ErrnoException) => {
  if (isDaemon) return
  // A progress bar would stay in front of the prompt.
  if (process.stderr.isTTY) process.stderr.write('\r\u001b[K')
  // For any other command, 0 would say that all is well.
  if (code === 'EPIPE') process.exit(listings.includes(name) ? undefined : BROKEN_PIPE)
  // By itself, Node.js would end with 1, which says that a cluster is not well.
  process.stderr.write(`quorum-level: The output could not be written: ${message}\n`)
  process.exit(2)
})
process.stderr.on('error', () => {})

process.exitCode = await run(commands, process.argv.slice(2))
// An upload that it has given up must not keep its supervisor from seeing the exit code.
if (isDaemon) unrefTimer(setTimeout(() => { process.exit() }, 1000))
