/** For each database of `quorum-level run`: the number of times that its program has ended without being asked to. */
export const programExits = new WeakMap<object, number>()
