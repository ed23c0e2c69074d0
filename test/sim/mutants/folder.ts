import type { Mutant } from './index.ts'

/** The guarantee in `spec/exchange-folder.md`, what is wrong, and the edit in `lib/add-ons/exchange/folder`. */
const bugs: Array<[guarantee: number, name: string, file: string, find: string, replace: string]> = [
  [1, 'every site refills a gap at once', 'repairs.ts', 'Math.min(takeoverMs, flushMs)', '0'],
  [1, 'a half-written file is damaged', 'verifier.ts', ' || failure.failedAt - failure.changedAt < waitMs', ''],
  [2, 'the leftovers of other sites are deleted', 'cleaner.ts', 'if (!isOwn) return false', ''],
  [2, 'a replacement is not read', 'entry.ts', 'this.entry.verified.size > this.pieces && ', ''],
  [3, 'damage is never reported to the writer', 'cleaner.ts', 'isMarked || failure?.isDamage !== true', 'true'],
  [4, 'flush() ignores files that it cannot read', 'transport.ts', 'unread.length === 0 && ', ''],
  [4, 'a folder that hangs is no error', 'encrypted-folder.ts', '}, hangMs)', '}, 1e15)']
]

export const folderMutants: readonly Mutant[] = bugs.map(([guarantee, name, file, find, replace]) => ({
  name: `folder, guarantee ${guarantee}: ${name}`,
  test: 'test/sim/folder.test.ts',
  file: `lib/add-ons/exchange/folder/${file}`,
  find,
  replace
}))
