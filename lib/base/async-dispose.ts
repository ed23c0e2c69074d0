/** The symbol of `await using`, or a placeholder on runtimes without it. */
export const asyncDispose: typeof Symbol.asyncDispose = Symbol.asyncDispose ?? Symbol('asyncDispose')
