/**
 * A cluster to play with: `npm start`. Each node is a process of its own (node.ts); this one starts them and passes
 * your commands on to them, or plays the tour if there is no input. `npm start -- --help` lists the options, `help` the
 * commands.
 */
import { CallError } from './node-process.ts'
import { optionsHelp, parseOptions, UsageError } from './options.ts'
import { commandsHelp } from './parse-command.ts'
import { play } from './play.ts'

try {
  const options = parseOptions(process.argv.slice(2))
  if (options.help) console.log(`${optionsHelp}\n\nCommands:\n\n${commandsHelp}`)
  else process.exitCode = await play(options, { tourWithoutInput: true })
} catch (err) {
  if (!(err instanceof UsageError || err instanceof CallError)) throw err
  console.error(err.message)
  process.exitCode = 1
}
