/** Warnings of `quorum-level serve` about its setup and process. */
import type { Replicator } from '../../../../index.ts'
import { isSuccessorCluster } from '../../../core/members/successor-cluster.ts'
import { permissionWarning } from '../database-directory.ts'
import type { NodeLog } from './logger.ts'

/** Restored, copied or hand-made directories are often world-readable. */
export async function warnIfReadable (directory: string, log: NodeLog): Promise<void> {
  const exposure = await permissionWarning(directory)
  if (exposure === null) return
  log.write('warn', exposure.message, { event: 'readable-directory', directory, mode: exposure.mode })
}

/** A different cluster id is only a warning, since `recover` changes it in a running deployment. */
export function warnOfOtherCluster (replicator: Replicator<any>, expected: string, log: NodeLog): void {
  let reported = expected.toLowerCase()
  const check = (): void => {
    const { cluster } = replicator.stats()
    if (expected === '' || cluster === '' || cluster === reported || cluster === expected.toLowerCase()) return
    reported = cluster
    const advice = isSuccessorCluster(cluster, expected.toLowerCase())
      ? "That id is from before 'recover'. Give the new one at the next start, so that no node joins the old cluster"
      : 'Correct that, or the node cannot join again after it has lost its directory'
    const message =
      `This node is in the cluster ${cluster}, but --cluster or QUORUM_LEVEL_CLUSTER says ${expected}. ${advice}`
    log.write('warn', message, { event: 'other-cluster', cluster, expected })
  }
  replicator.on('view', check).on('ready', check)
  check()
}

/** Logs process warnings and crashes, which Node.js would print as plain text. */
export function logProcessEvents (log: NodeLog): void {
  if (process.listenerCount('warning') > 0) {
    process.removeAllListeners('warning').on('warning', ({ name, message }) => {
      log.write('warn', `${name}: ${message}`, { event: 'process-warning' })
    })
  }
  process.on('uncaughtException', (thrown: unknown) => {
    const { message = String(thrown), stack, code } = Object(thrown) as Partial<NodeJS.ErrnoException>
    log.flush()
    log.write('error', message, { event: 'exit', code, stack }, null)
    process.exit(1)
  })
}
