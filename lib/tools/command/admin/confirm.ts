import { AdminError, UsageError } from '../command.ts'
import type { Output } from '../output.ts'

export const yesOption = { yes: { what: 'do not ask for confirmation (also -y)' } } as const

/** Prints the plan and asks for confirmation. Without a terminal, `--yes` is required. */
export async function confirm (output: Output, plan: string, yes: boolean): Promise<boolean> {
  output.note(plan)
  if (yes) return true
  if (!output.isInteractive) throw new UsageError('Nothing was changed, since a prompt needs a terminal: add --yes')
  if (await output.ask('Continue?')) return true
  output.note('Nothing was changed')
  return false
}

/** Wraps an error that followed `count` successful changes. `done` describes them: `'it wrote 5,000 entries'`. */
export function partialFailure (error: unknown, count: number, done: string): unknown {
  if (count === 0) return error
  const { message, code, outcome } = error as AdminError
  const isUnknown = error instanceof AdminError && outcome === 'unknown'
  return new AdminError({ message: `${message}. Before that, ${done}`, code, outcome: isUnknown ? outcome : 'partial' })
}
