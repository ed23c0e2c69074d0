interface Turn {
  /** From then on, a plain write cannot overtake this one. */
  readonly placed: Promise<unknown>
  readonly settled: Promise<unknown>
}

/** For each database, the last write of each key that has not settled. */
const turnsOf = new WeakMap<object, Map<string, Turn>>()

/**
 * Makes the writes of a key take effect in the order of their calls, awaited or not. Plain writes keep their order
 * anyway, and do not wait for each other; a transaction may be overtaken, or run again later.
 */
export function inOrder<Result> (
  db: object,
  keys: readonly string[],
  kind: 'plain' | 'transaction',
  write: () => Promise<Result>
): Promise<Result> {
  const turns = turnsOf.get(db) ?? new Map<string, Turn>()
  turnsOf.set(db, turns)
  const ready = Promise.all(keys.map(key => turns.get(key)?.[kind === 'plain' ? 'placed' : 'settled']))
  const result = ready.then(write)
  const settled = Promise.allSettled([result]).then(() => {
    for (const key of keys) if (turns.get(key) === turn) turns.delete(key)
  })
  const turn: Turn = { placed: kind === 'plain' ? ready : settled, settled }
  for (const key of keys) turns.set(key, turn)
  return result
}
