/** Declares the needed part of DuckDB's API, so that the package builds without this optional dependency. */
import { totalmem } from 'node:os'
import { join } from 'node:path'
import { codes, ReplicatorError } from '../../../base/errors.ts'

/** DuckDB names a database after its file. */
export const CATALOG_NAME = 'quorum_level'
export const DATABASE_FILE = `${CATALOG_NAME}.duckdb`

const OFFLINE = { autoinstall_known_extensions: 'false', autoload_known_extensions: 'false' }
const PACKAGE = '@duckdb/node-api'
/** Beyond this share of the memory, DuckDB spills to disk. A node may run on the same machine. */
const MEMORY_SHARE = 0.25

interface SqlType {
  readonly typeId: number
  readonly alias?: string
}

export type Converter = (value: unknown, type: SqlType, converter: Converter) => unknown

export interface Result extends AsyncIterable<Chunk> {
  readonly returnType: number
  deduplicatedColumnNames (): string[]
  columnTypes (): SqlType[]
  getRows (): Promise<unknown[][]>
}

interface Chunk {
  /** The native chunk, whose data are outside the heap. */
  readonly chunk: unknown
  readonly rowCount: number
  getRowValues (row: number): unknown[]
}

export interface Connection {
  readonly progress: { readonly percentage: number }
  run (sql: string, values?: string[]): Promise<Result>
  stream (sql: string): Promise<Result>
  closeSync (): void
}

export interface DuckDb {
  readonly DuckDBInstance: {
    create (path: string, options: object): Promise<{ connect (): Promise<Connection>, closeSync (): void }>
  }
  readonly DuckDBDataChunk: new (chunk: unknown) => Chunk
  readonly DuckDBResult: { readonly prototype: object }
  readonly DuckDBTypeId: Readonly<Record<number, string>>
  readonly JsonDuckDBValueConverter: Converter
  version (): string
}

export async function loadDuckDb (): Promise<DuckDb> {
  return await import(PACKAGE).catch((cause: NodeJS.ErrnoException) => {
    const why = cause.code === 'ERR_MODULE_NOT_FOUND' ? '' : `, which did not load (${cause.message.split('\n')[0]})`
    const message = `SQL needs DuckDB${why}. Install it beside quorum-level: npm install ${PACKAGE}`
    throw new ReplicatorError(codes.notSupported, message, { cause })
  })
}

/**
 * Runs `fn`, adding an upgrade hint to failures of an outdated DuckDB. The version is not checked first, because some
 * exports work with an outdated one.
 */
export async function explainOutdated<Value> (duckDb: DuckDb, fn: () => Promise<Value>): Promise<Value> {
  try {
    return await fn()
  } catch (error) {
    // DuckDB's version does not identify an outdated package: the first one of 1.4 also lacks the async iterator.
    if (error instanceof Error && !(Symbol.asyncIterator in duckDb.DuckDBResult.prototype)) {
      error.message = `SQL needs DuckDB 1.4 or later (${PACKAGE} 1.4.0-r.2), and an older package is installed, ` +
        `with DuckDB ${duckDb.version()}. Upgrade it: npm install ${PACKAGE}@latest. The error was: ${error.message}`
    }
    throw error
  }
}

/** Runs `fn` on an empty database in `folder`. It reaches no other file and no network, and loads no extension. */
export async function withDatabase<Value> (
  { DuckDBInstance }: DuckDb, folder: string, fn: (connection: Connection) => Promise<Value>
): Promise<Value> {
  const memory = Math.min(totalmem(), process.constrainedMemory() || Infinity)
  const instance = await DuckDBInstance.create(join(folder, DATABASE_FILE), {
    ...OFFLINE,
    memory_limit: `${Math.max(256, Math.floor(MEMORY_SHARE * memory / 2 ** 20))}MiB`
  })
  try {
    const connection = await instance.connect()
    await connection.run(`
      set allow_persistent_secrets = false;
      set allowed_directories = [${literal(folder)}];
      set enable_external_access = false;
      set TimeZone = 'UTC';
      set Calendar = 'gregorian';
      set enable_progress_bar = true;
      set enable_progress_bar_print = false;
      set lock_configuration = true
    `)
    return await fn(connection).finally(() => { connection.closeSync() })
  } catch (error) {
    // DuckDB indents its messages with tabs, which the command would print as escapes.
    if (error instanceof Error && error.message.includes('\t')) error.message = error.message.replaceAll('\t', ' ')
    throw error
  } finally {
    instance.closeSync()
  }
}

/** Whether another process has this database open for writing. Throws if the file is no database of DuckDB. */
export async function isLocked ({ DuckDBInstance }: DuckDb, file: string): Promise<boolean> {
  try {
    (await DuckDBInstance.create(file, { ...OFFLINE, access_mode: 'READ_ONLY', threads: '1' })).closeSync()
    return false
  } catch (error) {
    // The second message is that of Windows.
    if (/Could not set lock|already open in/.test((error as Error).message)) return true
    throw error
  }
}

export function identifier (name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}

export function literal (text: string): string {
  return `'${text.replaceAll("'", "''")}'`
}
