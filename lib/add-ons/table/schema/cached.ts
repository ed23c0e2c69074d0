interface Cache<Key, Value> {
  get (key: Key): Value | undefined
  has (key: Key): boolean
  set (key: Key, value: Value): unknown
}

/** Does what `getOrInsertComputed()` does, which some supported browsers lack. */
export function cached<Key, Value> (cache: Cache<Key, Value>, key: Key, compute: () => Value): Value {
  if (!cache.has(key)) cache.set(key, compute())
  return cache.get(key) as Value
}
