import { createInterface } from 'node:readline'
import { Cluster } from './cluster.ts'
import type { Options } from './options.ts'
import { Output } from './output.ts'
import { commandNames } from './parse-command.ts'
import { Plan } from './plan.ts'
import { Session } from './session.ts'
import { sitesHelp } from './sites.ts'

/**
 * Starts a cluster, passes commands on to it, and closes it. Resolves with the exit code. With `tourWithoutInput`, it
 * plays the tour if the input is no terminal and ends without any text.
 */
export async function play (options: Options, { tourWithoutInput = false } = {}): Promise<number> {
  const output = new Output(process.stdin.isTTY && process.stdout.isTTY)
  // While they start, each node of a new cluster has to wait for the others: that is not worth telling.
  let isStarted = false
  const cluster = new Cluster(await Plan.open(options), (text) => {
    if (isStarted || text.includes('|')) output.note(text)
  })

  const interrupt = async () => {
    await cluster.closeAll()
    process.exit(130)
  }
  process.once('SIGINT', interrupt)
  process.once('SIGTERM', interrupt)

  try {
    await cluster.startAll()
    isStarted = true
    output.line(cluster.nodes.map(({ name, options: { host, port } }) => `${name} on ${host}:${port}`).join(', '))
    if (output.isTerminal && cluster.isSites) output.line(`${sitesHelp}\n`)
    if (output.isTerminal) output.line('Ready. "tour" plays a short demonstration, and "help" lists the commands.')
    return await readCommands(cluster, output, tourWithoutInput)
  } finally {
    isStarted = false
    await cluster.closeAll()
  }
}

async function readCommands (cluster: Cluster, output: Output, tourWithoutInput: boolean): Promise<number> {
  const session = new Session(cluster, output)
  const readline = createInterface({
    input: process.stdin,
    terminal: output.isTerminal,
    ...(output.isTerminal ? { output: process.stdout, prompt: '> ', completer: complete(cluster) } : {})
  })
  // On a terminal Ctrl-C comes from here, and means the end of the input.
  readline.on('SIGINT', () => { readline.close() })
  readline.on('close', () => { output.closePrompt() })

  let number = 0
  let quit = false
  let hasInput = false
  output.openPrompt(readline)
  for await (const text of readline) {
    number++
    hasInput ||= text.trim() !== ''
    output.closePrompt()
    quit = await session.run(text, output.isTerminal ? '' : `line ${number}: `)
    if (quit) break
    output.openPrompt(readline)
  }
  output.closePrompt()
  readline.close()
  if (output.isTerminal && !quit) console.log()

  if (tourWithoutInput && !hasInput && !process.stdin.isTTY) {
    // The nodes' events would bury the steps, so they are shown only to explain a failure.
    const notes = output.holdNotes()
    await session.tour('')
    if (session.failures > 0) for (const note of notes) console.error(note)
  }

  if (!quit && !output.isTerminal) {
    cluster.resumeAll()
    await session.settled()
  }
  await cluster.closeAll()
  await session.settled()
  // How a conversation went is for the person to judge.
  return session.failures > 0 && !output.isTerminal ? 1 : 0
}

function complete (cluster: Cluster): (line: string) => [string[], string] {
  return (line) => {
    const words = line.split(/\s+/)
    const last = words.at(-1) ?? ''
    const candidates = words.length === 1 ? commandNames : words.length === 2 ? cluster.names : []
    return [candidates.filter((name) => name.startsWith(last)).map((name) => `${name} `), last]
  }
}
