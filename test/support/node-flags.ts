/**
 * Flags for the processes of tests. These run much code for a few seconds, and would spend a third of their CPU time in
 * the optimising compiler. Only Node.js 20 has the first flag.
 */
export const shortRunFlags: readonly string[] = [
  ...process.versions.node.startsWith('20.') ? ['--interrupt-budget=500000'] : [],
  '--max-inlined-bytecode-size-cumulative=200',
  // The other CPUs are busy with other tests.
  '--single-threaded-gc'
]
