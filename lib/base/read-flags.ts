/** Throws a TypeError if one of these options is not known: a misspelt one must not be left out in silence. */
export function assertOptions (options: object, known: Pick<ReadonlySet<string>, 'has' | 'keys'>): void {
  for (const option of Object.keys(options)) {
    if (known.has(option)) continue
    const meant = [...known.keys()].find(name => isAlike(option.toLowerCase(), name.toLowerCase()))
    throw new TypeError(`There is no option '${option}'${meant === undefined ? '' : `: did you mean '${meant}'?`}`)
  }
}

/** Whether two names differ in one place only, by two letters at most. */
function isAlike (a: string, b: string): boolean {
  const [shorter, longer] = [Math.min(a.length, b.length), Math.max(a.length, b.length)]
  let start = 0
  while (start < shorter && a[start] === b[start]) start++
  let end = 0
  while (end < shorter - start && a.at(-1 - end) === b.at(-1 - end)) end++
  return start + end >= 2 && longer - start - end <= 2
}

/** Checks the options of a call, which are flags, false by default. Throws a TypeError on a wrong or unknown one. */
export function readFlags<K extends string> (
  options: Partial<Record<K, boolean | undefined>>,
  ...names: readonly K[]
): Record<K, boolean> {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    throw new TypeError("The argument 'options' must be an object")
  }
  assertOptions(options, new Set<string>(names))
  return Object.fromEntries(
    names.map(name => {
      const { [name]: flag = false } = options
      if (typeof flag !== 'boolean') throw new TypeError(`The option '${name}' must be a boolean`)
      return [name, flag]
    })
  ) as Record<K, boolean>
}

/** These defaults, and what the caller has given in their place, of the same types; `undefined` counts as left out. */
export function withDefaults<T extends object> (defaults: T, options: Partial<T> = {}): T {
  assertOptions(options, new Set(Object.keys(defaults)))
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  for (const [option, value] of given) {
    const [type, wanted] = [typeof value, typeof defaults[option as keyof T]]
    if (type !== wanted || Number.isNaN(value)) throw new TypeError(`The option '${option}' must be a ${wanted}`)
  }
  return { ...defaults, ...Object.fromEntries(given) }
}
