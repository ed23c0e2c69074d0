/**
 * The processes of tests run much code for a few seconds, and would spend a third of their CPU time in the optimising
 * compiler.
 */
export function compilerFlags (): string[] {
  return ['--max-inlined-bytecode-size-cumulative=200']
}

/** The other CPUs are busy with other tests. */
export const collectorFlags: readonly string[] = ['--single-threaded-gc']

/** Flags for the processes of tests. */
export const shortRunFlags: readonly string[] = [...compilerFlags(), ...collectorFlags]
