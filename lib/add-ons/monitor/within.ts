/** Resolves with null if the promise takes longer than `ms`. */
export async function within<Result> (ms: number, promise: Promise<Result>): Promise<Result | null> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<null>(resolve => { timer = setTimeout(resolve, ms, null) })
  return await Promise.race([promise, late]).finally(() => { clearTimeout(timer) })
}
