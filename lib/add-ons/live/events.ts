import { isUtf8 } from 'node:buffer'
import type { Changed, DatabaseReplicator, Piece } from '../../../index.ts'
import type { Bytes, Change, LiveEvent } from './format.ts'
import type { Range } from './shape.ts'

export type Source = Pick<DatabaseReplicator<any>, 'changes' | 'status' | 'sync' | 'task'>

export interface Feed {
  readonly range: Range
  readonly since: string | undefined
  readonly signal: AbortSignal
  seal (position: string): string
  /** Resolves when the client can take more. */
  send (text: string): Promise<void>
}

/** Sends the changes of a range until `signal` aborts. The caller has awaited `sync()`. */
export async function sendEvents (source: Source, { range, since, signal, seal, send }: Feed): Promise<never> {
  const sendItem = (item: Changed<Buffer, Buffer> | Piece<Buffer, Buffer>): Promise<void> => {
    since = item.position
    const changes = item.entries?.map(([key, value]) => toChange(key, value)) ??
      (item as Changed<Buffer, Buffer>).changes.map(({ key, value }) => toChange(key, value))
    // Only the first piece of a state begins where the range does.
    const isFirst = item.range !== undefined && (item.range.gte === undefined || range.gte?.equals(item.range.gte))
    const reset = isFirst === true ? toText({ type: 'reset' }) : ''
    return send(reset + toText({ type: 'changes', position: seal(since), changes }))
  }
  for (;;) {
    for await (const item of source.changes<Buffer, Buffer>({ ...range, since, signal, live: false })) {
      await sendItem(item)
    }
    await send(toText({ type: 'ready' }))
    for await (const item of source.changes<Buffer, Buffer>({ ...range, since, signal })) {
      await sendItem(item)
      // The log has left this client behind, or was replaced. Only a feed that ends tells when the copy is whole again.
      if (item.entries !== undefined) break
    }
  }
}

/** JSON has no raw line breaks, so no key or value can end the event. */
export function toText (event: LiveEvent): string {
  return `data: ${JSON.stringify(event)}\n\n`
}

function toChange (key: Buffer, value: Buffer | undefined): Change {
  return value === undefined ? [toBytes(key)] : [toBytes(key), toBytes(value)]
}

function toBytes (bytes: Buffer): Bytes {
  const text = isUtf8(bytes) ? bytes.toString() : null
  // JSON takes up to six characters for a control character.
  return text === null || /\p{Cc}/u.test(text) ? [bytes.toString('base64')] : text
}
