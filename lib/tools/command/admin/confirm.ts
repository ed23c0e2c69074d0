import { AdminError, UsageError } from '../command.ts'
import type { Output } from '../output.ts'

export const yesOption = { yes: { what: 'do not ask for confirmation (also -y)' } } as const

/** Says what a command will do, and resolves with whether it may. Without a terminal, only `--yes` allows it. */
export async function confirm (output: Output, plan: string, yes: boolean): Promise<boolean> {
  output.note(plan)
  if (yes) return true
  if (!output.isInteractive) throw new UsageError('Nothing was changed, since nobody can be asked: add --yes')
  if (await output.ask('Go on?')) return true
  output.note('Nothing was changed')
  return false
}

/** The error of a command whose first `count` changes were made. `done` says so: `'it wrote 5,000 entries'`. */
export function partialFailure (error: unknown, count: number, done: string): unknown {
  if (count === 0) return error
  const { message, code, outcome } = error as AdminError
  const isUnknown = error instanceof AdminError && outcome === 'unknown'
  return new AdminError({ message: `${message}. Before that, ${done}`, code, outcome: isUnknown ? outcome : 'partial' })
}
