/** The table of results in spec/model/README.md. */
import { readFileSync, writeFileSync } from 'node:fs'
import { searches } from './searches.ts'

const page = 'spec/model/README.md'
const section = /<!-- results -->\n[^]*?<!-- end -->/

export function tableOf (states: ReadonlyMap<string, number>): string {
  const rows = Object.entries(searches).map(([name, { bounds }]) => `| \`${name}\` | ${bounds} | ${states.get(name)?.toLocaleString('en-US')} |`)
  return ['| search | bounds | states |', '|---|---|--:|', ...rows].join('\n')
}

export function savedResults (): string {
  return section.exec(readFileSync(page, 'utf8').replaceAll('\r\n', '\n'))?.[0] ?? ''
}

export function saveResults (table: string): void {
  writeFileSync(page, readFileSync(page, 'utf8').replace(section, `<!-- results -->\n${table}\n<!-- end -->`))
}
