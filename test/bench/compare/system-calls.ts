import { Server } from '../server.ts'

/** The system calls of all threads of a process while `during` runs, by name. */
export async function countSystemCalls (pid: number, during: () => Promise<void>): Promise<Map<string, number>> {
  const strace = new Server('strace', ['-f', '-c', '-p', String(pid)])
  try {
    await strace.logged(/Process \d+ attached/)
    await during()
  } finally {
    // It detaches, and prints its summary.
    await strace.kill('SIGINT')
  }
  return parseSummary(strace.log)
}

/** The columns of `strace -c`: % time, seconds, usecs/call, calls, errors (may be blank), syscall. */
export function parseSummary (text: string): Map<string, number> {
  const calls = new Map([...text.matchAll(/^ *[\d.]+ +[\d.]+ +\d+ +(\d+) +(?:\d+ +)?(\w+)$/gm)].map(([, count, name]) => [name!, Number(count)]))
  calls.delete('total')
  if (calls.size === 0) throw new Error(`strace has counted nothing:\n${text}`)
  return calls
}
