/** What each engine supplies. `Tab` builds everything else on it. */

/** A name for the loopback address. Unlike with that address itself, its pages are no secure context. */
export const INSECURE_HOST = 'insecure.test'

export interface Driver {
  /** Opens an empty tab. */
  openTab (onError: (error: Error) => void): Promise<TabDriver>
}

export interface TabDriver {
  /** Evaluates an expression that gives a string, or a promise for one. Rejects if the page is left before that. */
  run (expression: string): Promise<string>
  /** Starts a navigation, as the address bar does. */
  navigate (url: string): Promise<unknown>
  /** Evaluates an expression that leads to another URL, for engines in which `run` is not safe during that navigation. */
  leave? (expression: string): Promise<unknown>
  setState? (state: 'frozen' | 'active'): Promise<unknown>
  close (): Promise<unknown>
}
