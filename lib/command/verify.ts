import { isWhole } from '../archive/choice.ts'
import { branches, verify as verifyArchive } from '../archive/index.ts'
import { command } from './command.ts'
import { checkedFolderOf, environmentHelp, keyOf } from './folder.ts'

export const verify = command({
  summary: 'Which moments an archive has, and whether it is whole.',
  notes: environmentHelp,
  words: 'FOLDER',
  options: { quick: { what: 'by the names of the files, without reading them' } },
  examples: [
    ['verify /mnt/disk/backup/shop', 'reads all of it'],
    ['verify s3://shop-backup/ --quick', 'costs next to nothing']
  ],
  async run ([text = ''], { quick }, output) {
    const folder = await checkedFolderOf(text)
    const options = { key: keyOf() }
    const found = quick
      ? { branches: await branches(folder, options), damaged: [] }
      : await verifyArchive(folder, options)
    const whole = 'whole' in found ? found.whole : isWhole(found.branches)
    const lines = [
      ...found.branches.flatMap(({ branch, moments }) =>
        moments.map(
          ({ from, to, fromPosition, toPosition }) =>
            `${from.toISOString()} to ${to.toISOString()}, positions ${fromPosition} to ${toPosition}, branch ${branch}`
        )
      ),
      ...found.branches
        .filter(({ moments, newest }) => newest > (moments.at(-1)?.toPosition ?? 0))
        .map(({ branch, newest }) => `What follows, up to position ${newest}, lacks files before it, branch ${branch}`),
      ...found.damaged.map(({ why }) => why),
      whole
        ? 'Nothing is missing'
        : found.branches.length === 0
          ? 'Nothing can be restored'
          : 'Something is missing, or damaged'
    ]
    await output.tell({ ...found, whole }, lines.join('\n'))
    return whole
  }
})
