import type { Span } from '../../../add-ons/archive/range-target.ts'
import type { SkippedQueue } from '../../../add-ons/archive/restore-queues.ts'
import type { RestoredRange } from '../../../add-ons/archive/restore-range.ts'
import { restoreSpan } from '../../../add-ons/archive/restore-range.ts'
import type { SourceOptions } from '../../../add-ons/archive/source.ts'
import { RestoreSource } from '../../../add-ons/archive/source.ts'
import { ReplicatorError } from '../../../base/errors.ts'
import { quoted } from '../../../base/quoted.ts'
import { counted, decimal } from '../../../add-ons/monitor/format.ts'
import { momentOf, momentOptions, withFlags } from '../archive-moment.ts'
import { isAddress } from '../ask-monitor.ts'
import { command, UsageError } from '../command.ts'
import { checkedFolderOf, environmentHelp, keyOptionOf } from '../folder.ts'
import { printableInLine } from '../printable.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { partialFailure, confirm, yesOption } from './confirm.ts'
import type { Range } from './keys.ts'
import { ProgramGuard } from './program-guard.ts'
import { destroyedIn, restoreRecords } from './restore-directories.ts'
import type { Selection } from './restore-selection.ts'
import { assertSelection, selectionOptions, selectKeys, selectRows } from './restore-selection.ts'
import { NodeTarget } from './restore-target.ts'

const NAMED_MAX = 100
const QUEUE_CAUSES = {
  'in-use': 'is left out, because it has keys now',
  range: 'is left out, because the range has only a part of it',
  collision: 'is back, except for jobs or schedules whose id, group or name was used during the restore'
} as const

export const restoreRange = command({
  summary: 'Restores deleted keys of a range, or rows of a table, from an archive into the running cluster. ' +
    'It deletes nothing.',
  notes: `${environmentHelp} ${nodeHelp} The archive is read by this command, not by the node. The ` +
    'command updates the indexes of tables, and skips any row that would violate a unique index; the exit code is ' +
    'then 1. It skips ended sessions. A queue that currently has keys is skipped and reported.',
  words: 'FOLDER NODE',
  options: {
    ...momentOptions,
    ...selectionOptions,
    overwrite: { what: 'also restore keys whose value has changed' },
    'dry-run': { what: 'only count the keys, and write nothing' },
    ...yesOption,
    ...nodeOptions
  },
  examples: [
    ["restore-range /mnt/backup/shop db1:9000 --table orders --eq acme --to '10 minutes ago'", 'the rows of a tenant'],
    ['restore-range s3://shop-backup/ db1:9000 --prefix prices/ --to before-import --overwrite', 'undoes an import']
  ],
  async run ([text = '', node = ''], options, output) {
    if (isAddress(text)) throw new UsageError('The folder comes first, then the node')
    const { to, branch, overwrite, yes } = options
    const client = await AdminClient.forChange(node, options)
    assertSelection(options)
    const [key, folder] = [keyOptionOf(), await checkedFolderOf(text)]
    const archive = { folder, ...key, branch, allowUnencrypted: options['allow-unencrypted'] || undefined }
    // Detect a wrong address or token before reading the archive.
    await client.call('members', {})

    /** The keys that the last pass skipped because their value differs: the first few, and the total. */
    let inUse = { keys: [] as Buffer[], count: 0 }
    const program = new ProgramGuard(client)
    const newTarget = (): NodeTarget => new NodeTarget(client, options.table !== undefined, program)
    const pass = async (
      moment: Partial<SourceOptions>, span: Span, what: 'comparing' | 'restoring', target = newTarget()
    ): Promise<RestoredRange> => {
      inUse = { keys: [], count: 0 }
      return await restoreSpan(new RestoreSource({ ...archive, ...moment }), span, target, {
        overwrite,
        dryRun: what === 'comparing',
        onFile: (files, of) => { output.progress('checking', files / of) },
        onCompared: count => { output.count(() => `${what}: ${counted(count, 'key')}`) },
        onInUse: key => { if (inUse.count++ < NAMED_MAX) inUse.keys.push(Buffer.from(key)) }
      })
    }

    let onError = (error: unknown): unknown => error
    try {
      const { reader } = new RestoreSource(archive)
      const moment = to === undefined ? to : await momentOf(to, archive, await reader.catalog(), output)
      const selection = options.table === undefined
        ? selectKeys(options)
        : await selectRows(client, options, async span => countOf(await pass({ to: moment }, span, 'comparing')) > 0)
      const { span, unit } = selection
      const range = rangeOfSpan(span)
      if (!options['dry-run']) await program.checkRange(range)
      const trial = newTarget()
      const refusalsOf = ({ refused, refusals }: NodeTarget): object | false =>
        (unit === 'row' || refused > 0) && { refused, refusals: refusals.map(({ storedKey, ...row }) => row) }
      const preview = await pass({ to: moment }, span, 'comparing', trial)
      // Pin the previewed restore point: the archive keeps growing, and checkpoint names can be reused.
      const shown = { to: moment instanceof Date ? moment : preview.position, branch: preview.branch }
      const directories = await program.nameIn([range]) === undefined
        ? []
        : await destroyedIn(client, new RestoreSource({ ...archive, ...shown }), range, countOf(preview) > 0)
      const returning = directories.length > 0 && { directories }
      const found = describe(preview, selection) + leftOut(trial, 'would be') + destroyed(directories, 'would return')
      if (options['dry-run'] || (preview.written === 0 && directories.length === 0)) {
        for (const note of [...inUseNote(inUse, selection), ...queueNotes(preview)]) output.note(note)
        const verdict = options['dry-run'] ? `It would write ${counted(preview.written, unit)}` : 'Nothing was written'
        await output.print({ ...preview, ...refusalsOf(trial), ...returning }, `${found}\n${verdict}`)
        // An empty result usually means a wrong range, or a restore point after the deletion.
        return countOf(preview) + directories.length > 0 && trial.refused === 0
      }
      const plan = `This writes ${counted(preview.written, unit)} on ${client.label}, ` +
        `and ${overwrite ? 'overwrites' : 'keeps'} the changed ones`
      if (!await confirm(output, [found, ...queueNotes(preview), plan].join('\n'), yes)) return false

      await program.checkRange(range)
      await restoreRecords(client, directories)
      const target = newTarget()
      onError = error => partialFailure(error, target.written, `it wrote ${counted(target.written, unit)}`)
      let restored: RestoredRange
      try {
        restored = await pass(shown, span, 'restoring', target)
        await program.checkStillStopped()
      } catch (error) {
        output.note(`To continue, repeat the command with --to ${preview.position}`)
        throw error
      }
      for (const note of [...inUseNote(inUse, selection), ...queueNotes(restored)]) output.note(note)
      const wrote = `Wrote ${counted(restored.written, unit)}${destroyed(directories, 'are back')}`
      await output.print({ ...restored, ...refusalsOf(target), ...returning }, wrote + leftOut(target, 'were'))
      return target.refused === 0
    } catch (error) {
      if (error instanceof ReplicatorError) error.message = withFlags(error.message)
      throw onError(error)
    }
  }
})

function rangeOfSpan ({ gte, lt }: Span): Range {
  return { gte: Buffer.from(gte, 'latin1'), lt: lt === null ? undefined : Buffer.from(lt, 'latin1') }
}

function destroyed (directories: readonly string[], verb: string): string {
  if (directories.length === 0) return ''
  const more = directories.length > NAMED_MAX ? [`and ${decimal(directories.length - NAMED_MAX)} more`] : []
  const names = [...directories.slice(0, NAMED_MAX).map(printableInLine), ...more]
  return [`\nThese destroyed directories of the program ${verb}:`, ...names].join('\n  ')
}

function countOf ({ missing, changed, same }: RestoredRange): number {
  return missing + changed + same
}

function describe (range: RestoredRange, { unit, description }: Selection): string {
  const { time, position, missing, changed } = range
  return `At ${time.toISOString()} (position ${position}), there were ${counted(countOf(range), unit)}` +
    `${description}. Now missing: ${decimal(missing)}, changed: ${decimal(changed)}`
}

function inUseNote ({ keys, count }: { keys: Buffer[], count: number }, { unit, nameOf }: Selection): string[] {
  if (count === 0) return []
  const more = count > keys.length ? [`and ${decimal(count - keys.length)} more`] : []
  const heading = unit === 'row'
    ? 'These rows are not restored, because their keys are in use'
    : 'These keys are not restored, because they are in use'
  return [[`${heading}. To replace what is there now, add --overwrite:`, ...keys.map(nameOf), ...more].join('\n  ')]
}

function queueNotes ({ skippedQueues = [] }: RestoredRange): string[] {
  const noteOf = ({ name, sublevel, cause }: SkippedQueue): string =>
    `The queue ${quoted([...sublevel, name].join(' > '))} ${QUEUE_CAUSES[cause]}`
  if (skippedQueues.length === 0) return []
  return [...skippedQueues.map(noteOf), 'See docs/reference/archive.md#queues-in-a-restored-range']
}

function leftOut (target: NodeTarget, verb: string): string {
  if (target.refused === 0) return ''
  const hasDuplicate = target.refusals.some(({ cause }) => cause === 'duplicate')
  return `\nThese rows ${verb} left out:${listOf(target)}` +
    (hasDuplicate ? '\nTo get such a row back, change or delete the one that has its value, and restore again' : '')
}

function listOf ({ refused, refusals }: NodeTarget): string {
  const more = refused > refusals.length ? [`and ${decimal(refused - refusals.length)} more`] : []
  return [...refusals.map(({ message }) => printableInLine(message)), ...more].map(line => `\n  ${line}`).join('')
}
