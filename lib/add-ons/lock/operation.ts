/** A put or del whose key and value are encoded, in the formats that it names. */
export interface FencedOperation {
  readonly type: 'put' | 'del'
  readonly key: string | Uint8Array
  readonly value?: string | Uint8Array
  readonly keyEncoding: string
  readonly valueEncoding?: string
}
