import { printableInLine } from './printable.ts'

export type Cell = string | number | null

type Rows = ReadonlyArray<readonly Cell[]>

const GAP = '  '
/** Text that is wrapped into a narrower column is hard to read. */
const WRAP_MIN = 14
/** Where a line may break: at any space but that between a number and its unit. */
const space = /(?<!\d) | (?!(?:m?s|min|h|[kMGT]?B|%)(?!\w))/

/** Formats a table with right-aligned numbers, truncating lines at `widthMax`. */
export function formatTable (head: readonly string[], rows: Rows, widthMax = Infinity): string {
  const widths = measure(head, rows, widthOf)
  return [head, ...rows].flatMap(row => formatRow(row, widths)).map(line => cut(line, widthMax)).join('\n')
}

/**
 * Formats a table for a narrow terminal without truncating. The widest columns wrap between words; if that is not
 * enough, each row becomes a paragraph without its null cells. `isRight` marks the columns to right-align, including
 * their titles.
 */
export function fitTable (
  head: readonly string[], rows: Rows, widthMax: number, isRight: readonly boolean[] = []
): string {
  const widths = measure(head, rows, widthOf)
  const least = measure(head, rows, text => Math.max(...text.split(space).map(widthOf), WRAP_MIN))
  let excess = widths.reduce((sum, width) => sum + width + GAP.length, -GAP.length) - widthMax
  for (; excess > 0; excess--) {
    const slack = widths.map((width, column) => width - (least[column] ?? 0))
    const column = slack.indexOf(Math.max(...slack))
    if ((slack[column] ?? 0) <= 0) return rows.map(row => formatParagraph(head, row, widthMax)).join('\n')
    widths[column] = (widths[column] ?? 0) - 1
  }
  return [head, ...rows].flatMap(row => formatRow(row, widths, isRight)).join('\n')
}

/** Breaks one line of printable text between words, and a word only if it is too long. Later lines get `indent`. */
export function wrap (text: string, widthMax: number, indent = ''): string[] {
  if (widthOf(text) <= widthMax) return [text]
  const lines: string[] = []
  const margin = indent.length + 2 <= widthMax ? indent : ''
  let line: string | null = null
  for (const word of text.split(space)) {
    if (line !== null && widthOf(`${line} ${word}`) <= widthMax) {
      line += ` ${word}`
      continue
    }
    if (line !== null) lines.push(line)
    line = lines.length === 0 ? '' : margin
    let width = line.length
    for (const { segment } of letters.segment(word)) {
      if (width + widthOf(segment) > widthMax && line.trim() !== '') {
        lines.push(line)
        line = margin
        width = margin.length
      }
      line += segment
      width += widthOf(segment)
    }
  }
  return [...lines, line ?? '']
}

function measure (head: readonly string[], rows: Rows, size: (text: string) => number): number[] {
  return head.map((title, column) => {
    return rows.reduce((width, row) => Math.max(width, size(toText(row[column]))), widthOf(title))
  })
}

function formatRow (row: readonly Cell[], widths: readonly number[], isRight: readonly boolean[] = []): string[] {
  const cells = row.map((cell, column) => wrap(toText(cell), widths[column] ?? Infinity))
  return Array.from({ length: Math.max(...cells.map(({ length }) => length)) }, (_, line) => {
    return cells.map(({ [line]: text = '' }, column) => {
      const gap = ' '.repeat(Math.max(0, (widths[column] ?? 0) - widthOf(text)))
      return isRight[column] === true || typeof row[column] === 'number' ? gap + text : text + gap
    }).join(GAP).trimEnd()
  })
}

function formatParagraph (head: readonly string[], [first, ...rest]: readonly Cell[], widthMax: number): string {
  const lines: string[] = []
  for (const [column, cell] of rest.entries()) {
    if (cell === null) continue
    const fact = `${head[column + 1]}: ${toText(cell)}`
    const joined = `${lines.at(-1)}; ${fact}`
    if (lines.length > 0 && widthOf(GAP + joined) <= widthMax) lines[lines.length - 1] = joined
    else lines.push(fact)
  }
  const indented = lines.flatMap(line => wrap(line, widthMax - GAP.length, GAP)).map(line => GAP + line)
  return [...wrap(toText(first), widthMax), ...indented].join('\n')
}

const letters = new Intl.Segmenter()
const wideScript = /^[\p{Script=Han}\p{Script=Hangul}\p{Script=Hiragana}\p{Script=Katakana}\p{Script=Bopomofo}]/u
/** CJK punctuation and symbols, and full-width forms. */
const wideSign = /^[\u3000-\u3029\u3030-\u303e\u309b-\u30ff\u3190-\u33ff\ufe30-\ufe6f\uff01-\uff60\uffe0-\uffe6]/
const halfWidth = /^[\uff61-\uffdc]/
const emoji = /\p{Emoji_Presentation}|\ufe0f/u

/** Returns the width in terminal columns: two for CJK letters and emoji, and none for accents. */
function widthOf (text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length
  let width = 0
  for (const { segment } of letters.segment(text)) {
    if (halfWidth.test(segment)) width += segment.length
    else width += wideScript.test(segment) || wideSign.test(segment) || emoji.test(segment) ? 2 : 1
  }
  return width
}

function cut (line: string, widthMax: number): string {
  if (widthOf(line) <= widthMax) return line
  let width = 0
  return [...letters.segment(line)].filter(({ segment }) => (width += widthOf(segment)) <= widthMax)
    .map(({ segment }) => segment).join('')
}

function toText (cell: Cell | undefined): string {
  return cell === null || cell === undefined ? '-' : printableInLine(String(cell))
}
