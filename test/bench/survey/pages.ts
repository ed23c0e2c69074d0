/** The survey's tables in the manual. Each lies between `<!-- measured: NAME -->` and `<!-- end -->`. */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { root } from '../../support/folders.ts'
import { computeAll } from '../report/figures.ts'
import { formatMarkdown, formatNumber } from '../report/format-table.ts'
import type { Results } from '../results.ts'
import { surveyTargets } from './targets.ts'

const PAGES = ['docs/performance.md', 'docs/existing-programs.md']
const guideRows = [
  'dynalite: GetItem', 'dynalite: Query of 10', 'dynalite: PutItem', 'dynalite: PutItem, 8 callers', 'dynalite: BatchWriteItem of 25',
  'pouchdb-server: GET a document', 'pouchdb-server: view, 10 rows', 'pouchdb-server: PUT a document', 'pouchdb-server: _bulk_docs of 100'
]

/** Markdown tables by their names; none if the survey was not measured. */
export function surveyTables ({ runs }: Results): Record<string, string> {
  const figure = (row: string, key: string): number | undefined => computeAll(runs, find => find('survey', row, key))?.median
  const cell = (row: string, key: string): string => {
    const value = figure(row, key)
    return value === undefined ? '' : formatNumber(value, value >= 10 ? 0 : value >= 3 ? 1 : 2)
  }
  const label = (row: string): string => row.replace(/\b_\w+/g, '`$&`')
  const measured = runs[0]?.survey?.map(({ name }) => name) ?? []
  if (measured.length === 0) return {}
  const targeted = surveyTargets.filter(({ row }) => measured.includes(row))
  return {
    'survey-cpu': formatMarkdown([
      ['call or request', 'CPU time, divided by that of the plain program'],
      ...targeted.map(({ row }) => [label(row), cell(row, 'ratio')])
    ]),
    'survey-costs': formatMarkdown([
      ['request', 'ms on a local LevelDB', 'ms under `run`', 'times slower'],
      ...guideRows.filter(row => measured.includes(row)).map(row => [label(row), ...['plainMs', 'runMs', 'wallRatio'].map(key => cell(row, key))])
    ])
  }
}

export async function writeSurveyTables (tables: Record<string, string>): Promise<void> {
  for (const path of PAGES.map(page => join(root, page))) {
    const text = await readFile(path, 'utf8')
    await writeFile(path, text.replace(/(<!-- measured: (\S+) -->\n).*?(?=<!-- end -->)/gs, (old, start, name) => name in tables ? `${start}${tables[name]}\n` : old))
  }
}
