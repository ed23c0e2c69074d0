import type { ClassicLevel } from 'classic-level'

/** Imports the optional peer dependency, explaining any failure. */
export async function loadClassicLevel (): Promise<typeof ClassicLevel> {
  const loaded = await import('classic-level').catch((cause: NodeJS.ErrnoException) => {
    throw new Error(explain(cause), { cause })
  })
  return loaded.ClassicLevel
}

function explain ({ code, pnpCode, message }: NodeJS.ErrnoException & { pnpCode?: string }): string {
  const isMissing = code === 'ERR_MODULE_NOT_FOUND' || pnpCode === 'MISSING_PEER_DEPENDENCY'
  if (isMissing) return 'This needs classic-level: npm install classic-level'
  const [reason] = message.split(/\r?\n/)
  // node-gyp-build's error has no code, so match its message.
  if (code === 'ERR_DLOPEN_FAILED' || message.startsWith('No native build was found')) {
    return `classic-level is installed, but its native part cannot load (${reason}). ` +
      'Build it on this system, with Python and a C++ compiler: npm rebuild classic-level'
  }
  return `classic-level is installed, but did not load (${reason}). Install it again`
}
