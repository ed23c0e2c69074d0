/** The public methods of abstract-level 1 and 2 that the adapter calls. Without a callback, each returns a promise. */
export interface OldStore {
  readonly status: string
  readonly supports: {
    readonly permanence?: boolean | undefined
    readonly seek?: boolean | undefined
    readonly snapshots?: boolean | undefined
    readonly createIfMissing?: boolean | undefined
    readonly errorIfExists?: boolean | undefined
  }
  keyEncoding (encoding?: any): OldEncoding
  valueEncoding (encoding?: any): OldEncoding
  open (options: any): Promise<void>
  close (): Promise<void>
  getMany (keys: any[], options: any): Promise<any[]>
  batch (operations: any[], options: any): Promise<void>
  clear (options: any): Promise<void>
  iterator (options: any): OldIterator
}

export interface OldChainedBatch {
  put (key: any, value: any, options: any): unknown
  del (key: any, options: any): unknown
  write (options: any): Promise<void>
  close (): Promise<void>
}

export interface OldEncoding {
  readonly format: string
  readonly commonName: string
}

export interface OldIterator {
  nextv (size: number): Promise<Array<[any, any]>>
  seek (target: any): void
  close (): Promise<void>
}
