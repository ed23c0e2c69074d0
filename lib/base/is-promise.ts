/** `instanceof Promise` would miss the result of an async function, if a program has replaced the global `Promise`. */
export function isPromise (value: unknown): value is PromiseLike<unknown> {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function'
}
