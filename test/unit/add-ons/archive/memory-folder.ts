import type { Folder } from '../../../../lib/add-ons/archive/index.ts'

/** A folder that can be looked into, and that does what folders do on bad days. */
export class MemoryFolder implements Folder {
  readonly files = new Map<string, Uint8Array>()
  /** What create() does instead of keeping the file; `'half'`: it keeps a half, and fails. */
  trouble: (name: string) => 'none' | 'fail' | 'half' = () => 'none'
  /** Names that list() does not give yet. */
  readonly late = new Set<string>()

  toString (): string {
    return 'memory'
  }

  async list (): Promise<string[]> {
    return [...this.files.keys()].filter(name => !this.late.has(name))
  }

  async read (name: string): Promise<Uint8Array> {
    const bytes = this.files.get(name)
    if (bytes === undefined) throw new Error(`there is no ${name}`)
    return bytes
  }

  async create (name: string, bytes: Uint8Array): Promise<void> {
    const trouble = this.trouble(name)
    if (trouble === 'none') this.files.set(name, bytes)
    if (trouble === 'half') this.files.set(name, bytes.subarray(0, bytes.length / 2))
    if (trouble !== 'none') throw new Error('the folder is away')
  }

  async delete (name: string): Promise<void> {
    this.files.delete(name)
  }

  names (kind: string): string[] {
    return [...this.files.keys()].filter(name => name.includes(`.${kind}.`)).sort()
  }
}
