/**
 * The id of the cluster as which the survivors of this one go on. Its second half stays, and its first half rises: so a
 * node that knows only the old id can tell that this cluster took its place, and no node ever goes back. `random`: hex
 * digits, for survivors that do not know of one another.
 */
export function successorClusterId (cluster: string, random: string): string {
  const first = BigInt(`0x${cluster.slice(0, 16)}`) + BigInt(`0x${random}`) + 1n
  return BigInt.asUintN(64, first).toString(16).padStart(16, '0') + cluster.slice(16)
}

/** Whether this cluster took the place of that one, at once or after others. */
export function isSuccessorCluster (cluster: string, of: string): boolean {
  return of !== '' && cluster.slice(16) === of.slice(16) && cluster > of
}
