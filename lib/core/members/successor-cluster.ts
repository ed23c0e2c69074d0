/**
 * The cluster id after `recover()`. The second half stays and the first half increases, so nodes recognise a successor
 * and never go back. `random` (hex digits) distinguishes independent recoveries.
 */
export function successorClusterId (cluster: string, random: string): string {
  const first = BigInt(`0x${cluster.slice(0, 16)}`) + BigInt(`0x${random}`) + 1n
  return BigInt.asUintN(64, first).toString(16).padStart(16, '0') + cluster.slice(16)
}

/** Whether `cluster` descends from `of` by one or more recoveries. */
export function isSuccessorCluster (cluster: string, of: string): boolean {
  return of !== '' && cluster.slice(16) === of.slice(16) && cluster > of
}
