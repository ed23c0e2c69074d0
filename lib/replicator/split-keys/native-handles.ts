/** The descriptions of the symbols under which classic-level keeps a native handle, and the buffer that it shares. */
const HANDLE = 'context'
const SHARED_BUFFER = 'state'

/**
 * Makes an iterator or snapshot of classic-level drop its native handle once it is closed.
 *
 * A closed one often outlives the minor collections, because V8 keeps the replaced tables of a `Set` that held it. The
 * next major collection would then finalize all such handles in one pause, which can outlast a lease.
 */
export function dropHandleOnClose<Resource extends { _close (): Promise<void> }> (resource: Resource): Resource {
  const { _close } = resource
  resource._close = async () => {
    await _close.call(resource)
    dropHandle(resource as Record<symbol, unknown>)
  }
  return resource
}

function dropHandle (fields: Record<symbol, unknown>): void {
  const symbols = Object.getOwnPropertySymbols(fields)
  const handle = symbols.find(symbol => symbol.description === HANDLE)
  if (handle === undefined || !isExternal(fields[handle])) return
  fields[handle] = null
  const buffer = symbols.find(symbol => symbol.description === SHARED_BUFFER)
  if (buffer !== undefined) fields[buffer] = null
}

/** A native handle has neither a prototype nor properties. Deno lacks `isExternal()` of `node:util`. */
function isExternal (value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  return Object.getPrototypeOf(value) === null && Reflect.ownKeys(value).length === 0
}
