import type { AsideKind, AutopilotState, Volume } from './volume.ts'

/** The `Volume` of an in-memory database. Setting its data aside deletes them. */
export class MemoryVolume implements Volume {
  readonly #clear: () => Promise<void>
  #state: AutopilotState | null = null

  constructor (clear: () => Promise<void>) {
    this.#clear = clear
  }

  async lock (): Promise<void> {}

  async unlock (): Promise<void> {}

  async readState (): Promise<AutopilotState | null> { return this.#state }

  async writeState (state: AutopilotState | null): Promise<void> { this.#state = state }

  async interrupted (): Promise<null> { return null }

  async setAside (kind: AsideKind, onBegun: () => Promise<void>): Promise<null> {
    await onBegun()
    await this.#clear()
    return null
  }
}
