/** What `await using` looks for. Where the runtime has no such symbol yet, nothing can ask for the method. */
export const asyncDispose: typeof Symbol.asyncDispose = Symbol.asyncDispose ?? Symbol('asyncDispose')
