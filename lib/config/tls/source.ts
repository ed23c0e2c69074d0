import { isDeepStrictEqual } from 'node:util'
import type { Environment, Timer } from '../../base/env.ts'
import { realEnvironment } from '../../base/env.ts'
import { codes, ReplicatorError, secondsOf } from '../../base/errors.ts'
import { abortable, backgroundTimers, sleep, withSignal } from '../../base/wait.ts'
import type { Warn } from '../option-values.ts'
import type { OwnCertificate, TlsConfig } from './config.ts'
import { readTlsConfig } from './config.ts'
import { hasFiles, withFiles, withFilesSync } from './files.ts'
import type { TlsOption, TlsOptions, TlsStats } from './options.ts'

/** New connections have the source read again, at most this often. */
const FRESH_MS = 1000
/** A running node also reads it this often. */
const POLL_MS = 10_000
/** How long a new connection waits for that read, before it uses the present certificate. */
const WAIT_MS = 250
const READ_MS_MAX = 30_000
/** Changed files count once they are the same after this pause: a part of a file may look complete. */
const SETTLE_MS = 100
const DAY_MS = 86_400_000

type Provider = () => TlsOptions | Promise<TlsOptions>

/** Null if the option `tls` is off. */
export function readTls (
  { tls, transport }: { tls?: TlsOption | undefined, transport?: unknown }, env = realEnvironment
): TlsSource | null {
  // As in `tls: isProduction && { … }`.
  if (!tls) return null
  if (transport !== undefined) {
    throw new TypeError("The options 'tls' and 'transport' exclude each other: a transport does its own encryption")
  }
  return tls instanceof TlsSource ? tls : new TlsSource(tls, env)
}

/** Holds the TLS configuration in use, and replaces it when its files or its function give a valid new one. */
export class TlsSource {
  /** Null if the option cannot change. */
  readonly #provider: Provider | null
  readonly #env: Environment
  /** Null until an asynchronous function has answered. */
  #config: TlsConfig | null = null
  /** What `#config` was made of. */
  #options: TlsOptions | null = null
  #error: string | null = null
  #readAt: number
  #reading: { readonly done: Promise<void>, readonly awaited: Promise<unknown> } | null = null
  #warn: Warn | null = null
  /** When each warning was last given. */
  #warnedAt = new Map<string, number>()
  #isServing = false
  #plainConnections = 0
  #plainClosedAt: number | null = null

  /** Throws a TypeError if the option is wrong, unless it is an asynchronous function. */
  constructor (option: Exclude<TlsOption, false | null>, env: Environment) {
    this.#env = env
    this.#readAt = env.now()
    const given = option === true ? {} : option
    this.#provider = typeof given === 'function' ? given : hasFiles(given) ? () => given : null
    const first = typeof given === 'function' ? given() : given
    if (typeof (first as Partial<Promise<unknown>> | null)?.then === 'function') this.#read(() => first)
    else this.#adopt(withFilesSync(first as TlsOptions))
  }

  /** This source as the option `tls` of a replicator, which then shares it. */
  get asOption (): TlsOption { return this as TlsOption }

  get stats (): TlsStats {
    const { mode = 'require', certificate = null, expiryWarningMs = 0 } = this.#config ?? {}
    const now = this.#env.wall()
    return {
      mode,
      expiresAt: certificate?.expiresAt ?? null,
      expiresSoon: certificate !== null && certificate.expiresAt - now <= expiryWarningMs,
      renewalError: this.#error,
      plainConnections: this.#plainConnections,
      plainLastUsed: this.#plainConnections > 0 ? now : this.#plainClosedAt
    }
  }

  /** The first caller gets the warnings. */
  warnTo (warn: Warn): void { this.#warn ??= warn }

  /** The configuration for a new connection. Rejects only if there has never been one. */
  async current (): Promise<TlsConfig> {
    this.#refresh()
    await (this.#config === null ? this.#reading?.done : this.#reading?.awaited)
    if (this.#config === null) throw new ReplicatorError(codes.tls, `TLS is not set up. ${this.#error}`)
    this.#giveWarnings()
    return this.#config
  }

  /** To be called before listening. Rejects if there is no certificate. */
  async serve (): Promise<void> {
    if ((await this.current()).certificate === null) {
      throw new TypeError("To accept connections, the option 'tls' needs a certificate and its key")
    }
    this.#isServing = true
  }

  /** Looks for renewals and gives warnings while there are no new connections, until it is cancelled. */
  watch (): Timer {
    const poll = (): void => {
      timer = this.#env.setTimer(poll, POLL_MS, false)
      this.#refresh()
      this.#giveWarnings()
    }
    let timer = this.#env.setTimer(poll, 0, false)
    return { cancel () { timer.cancel() } }
  }

  /** Counts an accepted connection in plain text. Returns the function to call when it closes. */
  countPlain (): () => void {
    this.#plainConnections++
    return () => {
      this.#plainConnections--
      this.#plainClosedAt = this.#env.wall()
    }
  }

  #refresh (): void {
    if (this.#provider === null || this.#reading !== null || this.#env.now() - this.#readAt < FRESH_MS) return
    this.#read(this.#provider)
  }

  #read (provider: Provider): void {
    const env = backgroundTimers(this.#env)
    const error = (): Error => new Error(`The option 'tls' could not be read within ${secondsOf(READ_MS_MAX)}`)
    const done = withSignal([], signal => abortable(this.#load(provider), signal), { env, ms: READ_MS_MAX, error })
      .then(options => { this.#adopt(options) })
      .catch((error: unknown) => { this.#error = error instanceof Error ? error.message : String(error) })
      .finally(() => {
        this.#reading = null
        this.#readAt = this.#env.now()
        this.#giveWarnings()
      })
    this.#reading = { done, awaited: Promise.race([done, sleep(env, WAIT_MS)]) }
  }

  async #load (provider: Provider): Promise<TlsOptions> {
    const given = await provider()
    let options = await withFiles(given)
    for (let before = this.#options; hasFiles(given) && before !== null && !isSame(options, before);) {
      before = options
      await sleep(this.#env, SETTLE_MS)
      options = await withFiles(given)
    }
    return options
  }

  /** Throws, and changes nothing, if the new configuration is invalid or worse than the present one. */
  #adopt (options: TlsOptions): void {
    if (this.#options === null || !isSame(options, this.#options)) {
      const config = readTlsConfig(options)
      const defect = this.#defectOf(config.certificate)
      if (defect !== null) throw new Error(defect)
      this.#config = config
      this.#options = options
    }
    this.#error = null
  }

  #defectOf (next: OwnCertificate | null): string | null {
    const [present, now] = [this.#config?.certificate ?? null, this.#env.wall()]
    if (present === null) return null
    if (next === null) return "The option 'tls' no longer has a certificate"
    if (!isValid(present, now)) return null
    if (!isValid(next, now)) return `The new certificate is valid from ${iso(next.validFrom)} to ${iso(next.expiresAt)}`
    // Members share their authorities, so the others would refuse it. A client may trust other ones than its issuer.
    if (!this.#isServing || !present.isTrusted || next.isTrusted) return null
    return "'tls.ca' would no longer trust the certificate: its authority or an intermediate certificate is missing"
  }

  /** Each when it begins to apply, and then once a day. */
  #giveWarnings (): void {
    if (this.#warn === null) return
    const [{ expiresAt, expiresSoon }, now] = [this.stats, this.#env.wall()]
    const warnings: string[] = []
    if (expiresAt !== null && expiresSoon) {
      const verb = expiresAt <= now ? 'has expired' : 'expires'
      warnings.push(`The TLS certificate ${verb} at ${iso(expiresAt)}: without a renewal, new connections fail`)
    }
    const state = this.#config === null ? 'TLS is not set up' : 'The TLS certificate is not renewed'
    if (this.#error !== null) warnings.push(`${state}. ${this.#error}`)
    if (this.#config?.rejectUnauthorized === false) {
      warnings.push("With 'tls.rejectUnauthorized: false', no certificate is verified")
    }
    const due = warnings.filter(text => now - (this.#warnedAt.get(text) ?? -Infinity) >= DAY_MS)
    this.#warnedAt = new Map(warnings.map(text => [text, due.includes(text) ? now : this.#warnedAt.get(text) ?? now]))
    for (const text of due) this.#warn(text)
  }
}

/** A function may give a new closure each time. */
function isSame (a: TlsOptions, b: TlsOptions): boolean {
  const comparable = (options: TlsOptions): object =>
    ({ ...options, checkServerIdentity: String(options.checkServerIdentity) })
  return isDeepStrictEqual(comparable(a), comparable(b))
}

function isValid ({ validFrom, expiresAt }: OwnCertificate, now: number): boolean {
  return validFrom <= now && now < expiresAt
}

function iso (time: number): string {
  return new Date(time).toISOString()
}
