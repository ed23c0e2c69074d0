/**
 * Notes that outlive a close, but that no backup or copy of a database holds, and that only one reader gets. A ticket
 * may be lost at any time.
 */
export interface Tickets {
  issue (name: string, text: string): Promise<void>
  /** Removes the ticket, and resolves with its text; with null if there is none. */
  redeem (name: string): Promise<string | null>
}

const byOwner = new WeakMap<object, Map<string, string>>()

/** Tickets that last as long as `owner` does in this process. */
export function memoryTickets (owner: object): Tickets {
  const texts = byOwner.get(owner) ?? new Map<string, string>()
  byOwner.set(owner, texts)
  return {
    async issue (name, text) { texts.set(name, text) },
    async redeem (name) {
      const text = texts.get(name) ?? null
      texts.delete(name)
      return text
    }
  }
}
