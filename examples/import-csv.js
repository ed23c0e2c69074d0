// Imports a CSV file of any size into a table. See docs/tables.md#import-a-csv-file.
// For your own table, change `Product`, `required`, `ZONE` and `cast()`.
import { createReadStream } from 'node:fs'
import { pipeline } from 'node:stream'
import { parse } from 'csv-parse'
import { z } from 'zod'

const Time = z.union([z.date(), z.iso.datetime({ offset: true })]).pipe(z.coerce.date())
export const Product = z.object({
  sku: z.string(),
  name: z.string(),
  price: z.number(),
  inStock: z.boolean().optional(),
  countedAt: Time.optional()
})

// The zone of the file's times that have none, such as 2027-04-06 09:30. It can be a name like 'Europe/Berlin'.
const ZONE = 'UTC'
const TIME = /^(\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::[0-5]\d(?:[.,]\d{1,9})?)?) ?(Z|UTC|[+-]\d\d(?::?\d\d)?)?$/

const simplify = name => name.toLowerCase().replace(/[\s"_-]/g, '')
const fieldOf = name => Object.keys(Product.shape).find(field => simplify(field) === simplify(name))
const required = ['sku', 'name', 'price']
const isHeader = names => required.every(field => names.some(name => fieldOf(name) === field))

/** Adds or replaces the file's rows, and stops at the first bad one. */
export async function importCsv (table, path, logger = console) {
  const { readText, options } = await inspect(path, logger)
  // The line of each row that is not stored yet.
  const lines = []
  let stored = 0

  async function * rows () {
    // An error of the file or the parser rejects putMany().
    for await (const { record, info } of pipeline(readText, parse(options), () => {})) {
      lines.push(info.lines)
      yield checked(record)
    }
  }

  function onProgress ({ rows }) {
    lines.splice(0, rows - stored)
    stored = rows
    logger.log(rows)
  }

  await table.putMany(rows(), { onProgress }).catch((error) => {
    const line = lines[error.position - stored]
    if (line !== undefined) error.message = `Line ${line}: ${error.message}`
    throw error
  })
}

/** Inserts the file's good rows, and reports the others. Concurrent inserts share a commit, but fail independently. */
export async function importGoodRows (table, path, logger = console) {
  const { readText, options } = await inspect(path, logger)
  const skip = (line, error) => logger.error(`Line ${line}: ${error.message}`)
  const rowErrors = ['LEVEL_INVALID_ROW', 'LEVEL_CONDITION_FAILED', 'LEVEL_TOO_LARGE']

  async function store ({ record, info }) {
    try {
      await table.insert(checked(record))
    } catch (error) {
      // A timeout is not the row's fault.
      if (!(error instanceof BadCell) && !rowErrors.includes(error.code)) throw error
      skip(info.lines, error)
    }
  }

  const parser = parse({ ...options, skip_records_with_error: true })
  const lineErrors = ['CSV_RECORD_INCONSISTENT_COLUMNS', 'INVALID_OPENING_QUOTE']
  parser.on('skip', error => lineErrors.includes(error.code) ? skip(error.lines, error) : parser.destroy(error))

  const batch = []
  for await (const line of pipeline(readText, parser, () => {})) {
    if (batch.push(line) === 256) await Promise.all(batch.splice(0).map(store))
  }
  await Promise.all(batch.map(store))
}

// Converts a cell, or throws the reason why it cannot.
function cast (cell, { column, quoting }) {
  // An empty cell is a missing field. In a column of text, "" is empty text.
  if (cell === '' && (!quoting || ['price', 'inStock', 'countedAt'].includes(column))) return undefined
  if (column === 'price') return numberOf(cell.trim())
  if (column === 'inStock') return booleanOf(cell.trim())
  if (column === 'countedAt') return timeOf(cell.trim())
  return cell
}

function numberOf (cell) {
  if (!/^[-+]?\d*\.?\d+(e[-+]?\d+)?$/i.test(cell)) throw new Error('Write a number like 1250.5')
  const isLong = /^-?[1-9]\d{15,}$/.test(cell)
  if (isLong && String(Number(cell)) !== cell) throw new Error('The number would be rounded')
  return Number(cell)
}

function booleanOf (cell) {
  if (!/^(true|false)$/i.test(cell)) throw new Error('Write true or false')
  return cell.toLowerCase() === 'true'
}

// The result keeps digits below a millisecond, so that a key or a unique index can refuse them.
function timeOf (cell) {
  const [, local, offset] = TIME.exec(cell) ?? []
  if (local === undefined) throw new Error('Write a time like 2027-04-06 09:30 or 2027-04-06T09:30:00+02:00')
  if (offset !== undefined) return Temporal.Instant.from(local + offset.replace('UTC', 'Z')).toString()
  const time = Temporal.PlainDateTime.from(local)
  try {
    return time.toZonedDateTime(ZONE, { disambiguation: 'reject' }).toInstant().toString()
  } catch {
    throw new Error(`The zone ${ZONE} skips or repeats this time when its clocks change: add the offset`)
  }
}

class BadCell extends Error {}

// An error within the parser would end the whole import, so it takes the cell's place until checked() throws it.
function castOrRefuse (cell, context) {
  try {
    return context.header ? cell : cast(cell, context)
  } catch (error) {
    return new BadCell(`${context.column} is ${JSON.stringify(cell)}. ${error.message}`)
  }
}

function checked (record) {
  for (const value of Object.values(record)) if (value instanceof BadCell) throw value
  return record
}

async function * decode (path) {
  let decoder
  for await (const bytes of createReadStream(path)) {
    decoder ??= new TextDecoder({ 0xff: 'utf-16le', 0xfe: 'utf-16be' }[bytes[0]], { fatal: true })
    yield decoder.decode(bytes, { stream: true })
  }
  decoder?.decode()
}

/** Finds the file's encoding, header and separator. Resolves with a reader of its text, and the parser's options. */
async function inspect (path, logger) {
  try {
    Temporal.Now.zonedDateTimeISO(ZONE)
  } catch {
    throw new Error(`ZONE is '${ZONE}', which is no time zone: use a name like 'Europe/Berlin'`)
  }

  // A first pass checks the encoding.
  let start
  try {
    for await (const text of decode(path)) start ??= text
  } catch (error) {
    throw error instanceof TypeError ? new Error('Wrong encoding: save the file as "CSV UTF-8"') : error
  }

  // The header is the first line that names the required columns. It shows the separator.
  const lines = (start ?? '').split(/(?<=\n|\r(?!\n))/)
  const title = lines.splice(0, Math.max(0, lines.findIndex(line => isHeader(line.split(/[,;\t]/)))))
  for (const line of title) if (/[^\s,;]/.test(line)) logger.warn(`Skipped above the header: ${line.trim()}`)

  // The title need not be valid CSV. Blank lines take its place, so that errors have the file's line numbers.
  async function * readText () {
    yield '\n'.repeat(title.length)
    let toSkip = title.join('').length
    for await (const chunk of decode(path)) {
      yield chunk.slice(toSkip)
      toSkip = Math.max(0, toSkip - chunk.length)
    }
  }

  function columns (names) {
    if (!isHeader(names)) throw new Error(`The file needs a header with the columns ${required.join(', ')}`)
    for (const [i, name] of names.entries()) if (!fieldOf(name)) logger.warn(`Dropped column ${i + 1}: "${name}"`)
    return names.map(name => fieldOf(name) ?? name)
  }

  const options = {
    delimiter: /[,;\t]/.exec(lines.join('').replace(/"[^"]*"/g, '').trimStart())?.[0] ?? ',',
    record_delimiter: ['\r\n', '\n', '\r'],
    columns,
    group_columns_by_name: true, // A repeated column becomes an array, which the schema refuses.
    trim: true,
    skip_empty_lines: true,
    skip_records_with_empty_values: true,
    info: true,
    cast: castOrRefuse
  }
  return { readText, options }
}
