/** Who may connect to `quorum-level serve`: lists with a line `SECRET [read-only] [sublevel=NAME]…` for each secret. */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { rename, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Logger } from '../../../../index.ts'
import type { ClientAccess } from '../../../add-ons/serve/index.ts'
import { fixedLimits } from '../../../config/limits.ts'
import { syncDirectory, writeSynced } from '../../../store/system-files.ts'
import { UsageError } from '../command.ts'
import type { Saved } from './secrets.ts'
import { checkedSecret, fromFile, fromVariables, textOf } from './secrets.ts'

/** In the directory of a node that was given no secret for clients. `checkDatabaseDirectory()` accepts this name. */
export const SECRET_FILE = 'quorum-level-client-secret'

const POLL_MS = 1000
const SECRETS_MAX = fixedLimits.clientSecrets.value

type Entry = ClientAccess & { readonly secret: Buffer, readonly source: string }

/** The clients' secrets of a file and of the environment. */
export class ClientList {
  readonly #file: string | undefined
  readonly #variables: readonly Saved[]
  readonly #reserved: readonly Buffer[]
  /** The content of the file that is in force. */
  #applied: Buffer | undefined

  /** `reserved`: the members' secrets and the admin token, which would give a client all rights. */
  constructor (file: string | undefined, reserved: readonly Buffer[], env = process.env) {
    this.#file = file
    this.#variables = fromVariables(env, 'QUORUM_LEVEL_CLIENT_SECRET', 'QUORUM_LEVEL_CLIENTS')
    this.#reserved = reserved
  }

  get isGiven (): boolean { return this.#file !== undefined || this.#variables.length > 0 }

  async read (): Promise<ClientAccess[]> {
    const saved = this.#file === undefined ? undefined : await fromFile('clients-file', this.#file)
    this.#applied = saved?.bytes
    return this.#entries(saved)
  }

  /**
   * Passes on each change of the file, until `signal` aborts. It polls the content, since Kubernetes and editors
   * replace the file. A content counts once it was read twice: half a line might lack its restrictions.
   */
  async follow (update: (clients: ClientAccess[]) => void, logger: Logger, signal: AbortSignal): Promise<void> {
    let previous = this.#applied
    while (this.#file !== undefined && await delay(POLL_MS, true, { signal }).catch(() => false)) {
      try {
        const saved = await fromFile('clients-file', this.#file)
        const isStable = previous?.equals(saved.bytes) === true
        previous = saved.bytes
        if (signal.aborted || !isStable || this.#applied?.equals(saved.bytes) === true) continue
        update(this.#entries(saved))
        this.#applied = saved.bytes
        logger.info(`The clients' secrets of ${this.#file} are in force`)
      } catch (error) {
        logger.error(`${(error as Error).message}. The clients' secrets stay as they were`)
      }
    }
  }

  #entries (file: Saved | undefined): ClientAccess[] {
    const lists = [...file === undefined ? [] : [file], ...this.#variables]
    const entries = lists.flatMap(entriesOf)
    if (entries.length === 0) throw new UsageError(`There is no secret in ${lists[0]?.source}`)
    if (entries.length > SECRETS_MAX) throw new UsageError(`Clients can have at most ${SECRETS_MAX} secrets`)
    for (const entry of entries) {
      const isSame = (secret: Buffer): boolean => secret.equals(entry.secret)
      if (this.#reserved.some(isSame)) {
        throw new UsageError(`The secret in ${entry.source} must differ from the members' secret and the admin token`)
      }
      const first = entries.find(({ secret }) => isSame(secret))
      if (first !== entry) throw new UsageError(`The secret in ${entry.source} is also in ${first?.source}`)
    }
    return entries.map(({ source, ...access }) => access)
  }
}

function entriesOf ({ source: list, bytes }: Saved): Entry[] {
  const text = textOf(bytes)
  if (text === null) throw new UsageError(`${list} must be text, with a secret on each line`)
  const entries = text.split('\n').flatMap((line, i): Entry[] => {
    const [secret = '', ...rights] = line.trim().split(/\s+/)
    if (secret === '' || secret.startsWith('#')) return []
    const source = `line ${i + 1} of ${list}`
    const comment = rights.findIndex(word => word.startsWith('#'))
    const words = comment === -1 ? rights : rights.slice(0, comment)
    const names = words.flatMap(word => /^sublevel=([#-~]+)$/.exec(word)?.[1] ?? [])
    if (names.length + words.filter(word => word === 'read-only').length < words.length) {
      throw new UsageError(`After the secret in ${source}, only read-only and sublevel=NAME may follow`)
    }
    const access = { readOnly: words.includes('read-only'), sublevel: names.length === 0 ? undefined : names }
    return [{ secret: checkedSecret(Buffer.from(secret), source), source, ...access }]
  })
  // A client may read a file that holds only its secret with readFileSync(), which keeps the newline.
  const [only] = entries
  const isPadded = only?.secret.toString() === text.trim() && !only.secret.equals(bytes)
  return isPadded ? [only, { ...only, secret: bytes }] : entries
}

/** Makes a secret for its owner alone, unless there is one. The open database must hold the directory's lock. */
export async function createSecretFile (path: string): Promise<void> {
  if (existsSync(path)) return
  const temporary = `${path}.tmp`
  await writeFile(temporary, '', { mode: 0o600 })
  await writeSynced(temporary, [randomBytes(32).toString('hex')])
  await syncDirectory(dirname(path), () => rename(temporary, path))
}
