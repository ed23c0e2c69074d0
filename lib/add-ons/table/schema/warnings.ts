/** The most warnings that a table prints about its schema. The names of fields can come from the data. */
const WARNINGS_MAX = 256

/** Prints each warning about the schema of one table once. */
export class SchemaWarnings {
  readonly #table: string
  readonly #printed = new Set<string>()

  constructor (table: string) {
    this.#table = table
  }

  /** Warnings with the same `subject` count as one. */
  print (text: string, subject = text): void {
    if (this.#printed.has(subject) || this.#printed.size === WARNINGS_MAX) return
    this.#printed.add(subject)
    console.warn(`quorum-level: In the table ${this.#table}, ${text}`)
  }
}
