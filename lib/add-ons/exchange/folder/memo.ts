/** Caches the last result, comparing arguments by identity. */
export function memo<Args extends readonly unknown[], Result> (
  compute: (...args: Args) => Result
): (...args: Args) => Result {
  let last: { args: Args, result: Result } | null = null
  return (...args) => {
    if (last === null || last.args.some((arg, i) => arg !== args[i])) last = { args, result: compute(...args) }
    return last.result
  }
}
