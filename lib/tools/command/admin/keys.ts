/** Parses and formats keys, values and ranges for the command line. */
import { toJson } from '../../../add-ons/archive/dump.ts'
import type { Bytes } from '../../../add-ons/http-api/protocol.ts'
import { bytesOf, endOf } from '../../../add-ons/http-api/protocol.ts'
import { sublevelPrefix } from '../../../base/sublevel-prefix.ts'
import type { ParsedOptions } from '../command.ts'
import { UsageError } from '../command.ts'
import { printable, printableInLine } from '../printable.ts'
import { base64 } from './client.ts'

export const sublevelOption = {
  sublevel: { value: 'NAME', many: true, what: 'use the keys of this sublevel; repeat for a nested sublevel' }
} as const

export const keyOptions = {
  ...sublevelOption,
  'key-encoding': { value: 'NAME', what: 'the encoding of keys in arguments and output: utf8 (default), hex or base64' }
} as const

export const valueOption = {
  'value-encoding': { value: 'NAME', what: 'like --key-encoding, for values' }
} as const

export const boundOptions = {
  prefix: { value: 'KEY', once: true, what: 'only keys with this prefix' },
  gt: { value: 'KEY', once: true, what: 'only keys greater than KEY' },
  gte: { value: 'KEY', once: true, what: 'only keys greater than or equal to KEY' },
  lt: { value: 'KEY', once: true, what: 'only keys less than KEY' },
  lte: { value: 'KEY', once: true, what: 'only keys less than or equal to KEY' }
} as const

type Bounds = ParsedOptions<typeof boundOptions>

/** A range of full database keys. Without `lt`, it is unbounded. */
export interface Range {
  readonly gte: Buffer
  readonly lt: Buffer | undefined
}

export class Encoding {
  readonly #name: 'utf8' | 'hex' | 'base64'

  constructor (option: string, name = 'utf8') {
    const known = name.toLowerCase().replace('-', '')
    if (known !== 'utf8' && known !== 'hex' && known !== 'base64') {
      throw new UsageError(`--${option} takes utf8, hex or base64, not '${name}'`)
    }
    this.#name = known
  }

  read (text: string): Buffer {
    if (this.#name === 'utf8') return Buffer.from(text)
    const isHex = this.#name === 'hex'
    const digits = (isHex ? text.replace(/^0x/i, '') : text.replace(/={1,2}\s*$/, '')).replace(/\s/g, '')
    // The decoder would skip invalid characters, and produce a different key.
    const isWrong = isHex
      ? /[^\da-f]/i.test(digits) || digits.length % 2 === 1
      : /[^\w+/-]/.test(digits) || digits.length % 4 === 1
    if (isWrong) throw new UsageError(`${shortened(`'${text}'`)} is not ${this.#name}`)
    return Buffer.from(digits, this.#name)
  }

  json (bytes: Bytes): Bytes {
    return this.#name === 'utf8' ? bytes : bytesOf(bytes).toString(this.#name)
  }

  /** Formats bytes on one line. Anything but plain text is quoted and escaped. */
  show (bytes: Bytes): string {
    const json = this.json(bytes)
    if (typeof json !== 'string') return quoted(bytesOf(json).toString('latin1'), true)
    return json !== '' && !/^["\s]|\s$/.test(json) && printableInLine(json) === json ? json : quoted(json, false)
  }

  /** Like `show()`, but leaves line breaks and quotes unescaped. */
  showMultiline (bytes: Bytes): string {
    const json = this.json(bytes)
    return typeof json === 'string' && printable(json) === json ? json : this.show(bytes)
  }
}

/** The keys of the database, or of a sublevel. */
export class KeySpace {
  readonly encoding: Encoding
  readonly #names: readonly string[]
  /** Always ASCII, so its length counts bytes. */
  readonly #prefix: string

  constructor (options: ParsedOptions<typeof sublevelOption> & Partial<ParsedOptions<typeof keyOptions>>) {
    const { sublevel: names, 'key-encoding': encoding } = options
    this.encoding = new Encoding('key-encoding', encoding)
    this.#names = names
    const wrong = this.#names.find(name => sublevelPrefix(name) === null)
    if (wrong !== undefined) {
      throw new UsageError(
        `The name of a sublevel has the ASCII characters from # to ~, not '${wrong}'. ` +
          "Write 'a' for '!a!'. For a nested one, repeat --sublevel"
      )
    }
    this.#prefix = sublevelPrefix(this.#names) ?? ''
  }

  /** A message suffix: empty, or like ` in the sublevel users`. */
  get where (): string {
    return this.#names.length === 0 ? '' : ` in the sublevel ${this.#names.join(' > ')}`
  }

  /** Parses a key, and adds the sublevel's prefix. */
  read (text: string): Buffer {
    return this.prefixed(this.encoding.read(text))
  }

  prefixed (key: string | Uint8Array): Buffer {
    return Buffer.concat([Buffer.from(this.#prefix), Buffer.from(key)])
  }

  /** Strips the sublevel's prefix. */
  local (key: Bytes): Bytes {
    const { length } = this.#prefix
    return length === 0 ? key : typeof key === 'string' ? key.slice(length) : toJson(bytesOf(key).subarray(length))
  }

  describe (key: Uint8Array): string {
    return shortened(this.encoding.show(this.local(toJson(key)))) + this.where
  }

  /** Intersects all given bounds. */
  range ({ prefix, gt, gte, lt, lte }: Bounds): Range {
    const read = (text: string | undefined): Buffer | undefined => text === undefined ? text : this.read(text)
    const next = (key: Buffer | undefined): Buffer | undefined => key && Buffer.concat([key, Buffer.of(0)])
    const sorted = (...keys: Array<Buffer | undefined>): Buffer[] =>
      keys.filter(key => key !== undefined).sort(Buffer.compare)
    const first = this.read(prefix ?? '')
    return {
      gte: sorted(first, read(gte), next(read(gt))).at(-1) as Buffer,
      lt: sorted(endOf(first), read(lt), next(read(lte)))[0]
    }
  }

  /** Protects mutating commands: an empty bound may match all keys, and is usually an unset variable. */
  refuseEmptyBound (bounds: Bounds, advice: string): void {
    for (const name of Object.keys(boundOptions) as Array<keyof Bounds>) {
      const text = bounds[name]
      if (text !== undefined && this.encoding.read(text).length === 0) {
        throw new UsageError(`--${name} is empty. ${advice}`)
      }
    }
  }

  /** For a message: empty, or like ` with the prefix a/ in the sublevel users`. */
  describeRange (bounds: Bounds): string {
    const words = { prefix: 'with the prefix', gt: 'after', gte: 'from', lt: 'before', lte: 'up to' }
    const parts = Object.entries(words).flatMap(([bound, word]) => {
      const text = bounds[bound as keyof Bounds]
      return text === undefined ? [] : [` ${word} ${shortened(this.encoding.show(toJson(this.encoding.read(text))))}`]
    })
    return parts.join('') + this.where
  }
}

export function rangeFields ({ gte, lt }: Range): object {
  return { gte: gte.length === 0 ? undefined : base64(gte), lt: lt && base64(lt) }
}

export function shortened (text: string): string {
  const start = [...text.slice(0, 200)].slice(0, 100).join('')
  return start === text ? text : `${start}…`
}

const escapes: Readonly<Record<string, string>> = { '"': '\\"', '\\': '\\\\', '\n': '\\n', '\r': '\\r', '\t': '\\t' }

/** `isBinary`: each character stands for a byte. */
function quoted (text: string, isBinary: boolean): string {
  const escaped = printableInLine(text.replace(/["\\\n\r\t]/g, char => escapes[char] as string))
  return `"${isBinary ? escaped.replace(/[^ -~]/g, char => `\\x${char.charCodeAt(0).toString(16)}`) : escaped}"`
}
