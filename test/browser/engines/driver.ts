/** What each engine supplies. `Tab` builds everything else on it. */
import { networkInterfaces } from 'node:os'

/** A name for the loopback address. Unlike with that address itself, its pages are no secure context. */
export const INSECURE_HOST = 'insecure.test'

/** Limits a site's storage. Firefox applies that of a file's first test to all sites, and WebKit has no such setting. */
export interface Quota {
  readonly origin: string
  readonly bytes: number
}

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
  pause? (): Promise<() => Promise<unknown>>
  close (): Promise<unknown>
}

/** Firefox and WebKit make requests of their own, so they must not start where those could leave the machine. */
export function assertIsolated (engine: string): void {
  if (Object.keys(networkInterfaces()).every(device => device === 'lo')) return
  throw new Error(`The engine ${engine} starts only in a network with nothing but loopback. Run: npm test -- browser ${engine}/`)
}
