import { gapsOf, hasNoGaps } from '../../add-ons/archive/choice.ts'
import type { Branch } from '../../add-ons/archive/index.ts'
import { branches, verify as verifyArchive } from '../../add-ons/archive/index.ts'
import { survey } from '../../add-ons/archive/verify.ts'
import { duration } from '../../add-ons/monitor/format.ts'
import { command } from './command.ts'
import { checkedFolderOf, environmentHelp, keyOptionOf } from './folder.ts'
import { printableInLine } from './printable.ts'

const SHARED = 'Nothing is missing, but the folder is shared'

export const verify = command({
  summary: "Lists an archive's restorable times and checkpoints, and checks that it is intact.",
  notes: environmentHelp,
  words: 'FOLDER',
  options: {
    quick: { what: 'check only file names: finds missing files, but not damaged or unencrypted ones' },
    'allow-unencrypted': { what: 'accept unencrypted files even if an encryption key is set' }
  },
  examples: [
    ['verify /mnt/disk/backup/shop', 'reads every file'],
    ['verify s3://shop-backup/ --quick', 'costs next to nothing']
  ],
  async run ([text = ''], { quick, 'allow-unencrypted': allowUnencrypted }, output) {
    const [key, folder] = [keyOptionOf(), await checkedFolderOf(text)]
    if (quick) {
      const { branches: found, sharing } = await survey(folder, key)
      const shared = sharing.length > 0
      const [whole, problems] = [hasNoGaps(found) && !shared, [...found.flatMap(gapsOf), ...sharing]]
      const verdict = whole ? 'Nothing is missing' : hasNoGaps(found) ? SHARED : verdictOf(found)
      const lines = [...linesOf(found), ...problems, 'Only the names of the files were checked', verdict + ageOf(found)]
      await output.print({ branches: found, damaged: [], whole, shared, problems, quick }, lines.join('\n'))
      return whole
    }
    const found = await verifyArchive(folder, { ...key, allowUnencrypted })
    const { whole, problems, damaged, unavailable, unencrypted } = found
    const isUnencrypted = unencrypted.length > 0 && !allowUnencrypted
    // Files in cold storage, or behind a bad connection, may be sound.
    const isUnknown = unavailable.length > 0 && damaged.length === 0 && !isUnencrypted && !found.shared &&
      hasNoGaps(await branches(folder, key))
    const lines = [...linesOf(found.branches), ...problems]
    if (isUnencrypted) lines.push('If the archive got its key later, add --allow-unencrypted')
    const conclude = (verdict: string): void => { lines.push(verdict + ageOf(found.branches)) }
    if (whole) conclude('Nothing is missing')
    else if (found.shared && problems.length === 1) conclude(SHARED)
    else if (isUnencrypted && problems.length === 1) conclude('Not all files are encrypted')
    else if (!isUnknown) conclude(verdictOf(found.branches))
    await output.print(found, lines.join('\n'))
    if (isUnknown) {
      throw new Error(`The archive could not be verified: ${unavailable.length} of its files could not be read`)
    }
    return whole
  }
})

function linesOf (found: readonly Branch[]): string[] {
  const lines = found.flatMap(({ branch, moments, checkpoints, replaced }) => [
    ...moments.map(({ from, to, fromPosition, toPosition }) =>
      `${from.toISOString()} to ${to.toISOString()}, positions ${fromPosition} to ${toPosition}, branch ${branch}` +
        (replaced ? ' (replaced after a restore)' : '')),
    ...checkpoints.map(({ name, time, position }) =>
      `  checkpoint '${printableInLine(name)}' at ${time.toISOString()}, position ${position}`)
  ])
  const isForked = found.filter(({ replaced }) => !replaced).length > 1
  return isForked ? [...lines, 'Several histories are current: restore needs --branch'] : lines
}

/** Describes the last restorable write's age, if any, because a stalled archive also passes verification. */
function ageOf (found: readonly Branch[]): string {
  const ends = found.flatMap(({ moments }) => moments.slice(-1).map(({ to }) => to.getTime()))
  if (ends.length === 0) return ''
  const ageMs = Date.now() - Math.max(...ends)
  const age = ageMs < 0 ? `${duration(-ageMs)} ahead of this clock` : `${duration(ageMs)} old`
  return `. The last write that can be restored is ${age}`
}

/** Summarizes an archive that failed verification. */
function verdictOf (found: readonly Branch[]): string {
  const hasMoments = found.some(({ moments }) => moments.length > 0)
  return hasMoments ? 'Files are missing or damaged' : 'Nothing can be restored'
}
