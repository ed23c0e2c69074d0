import { Replicator } from '../../index.ts'
import { archive as keep } from '../archive/index.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { command, interruption, UsageError } from './command.ts'
import { checkedFolderOf, environmentHelp, keyOf, secretOf } from './folder.ts'
import { openDatabase } from './open-database.ts'

const DAY_MS = 86_400_000
/** One of several nodes that keep an archive in a folder writes it. Who that is, they know sooner. */
const PATIENCE_MS = 5000
const PEER = /^\[?([^[\]/\\]+)\]?:(\d{1,5})$/

export const archive = command({
  summary: 'Follows a cluster as an observer, and keeps putting what is written into a folder, until it is stopped.',
  notes: `${environmentHelp} The secret of the cluster is in QUORUM_LEVEL_SECRET.`,
  words: 'FOLDER HOST:PORT…',
  options: {
    data: { value: 'DIR', what: 'where the observer has its copy of the data (default: ./archived)' },
    keep: { value: 'DAYS', what: 'delete older moments (default: keep all)' }
  },
  examples: [
    ['archive /mnt/disk/backup/shop db1:3000 db2:3000', 'beside a cluster whose program knows nothing of archives'],
    ['archive s3://shop-backup/ db1:3000 --keep 30', 'into a bucket, for a month']
  ],
  async run ([text = '', ...nodes], { data = './archived', keep: days }, output) {
    if (PEER.test(text)) {
      throw new UsageError(`The folder comes first, then the nodes. If '${text}' is a directory, call it ./${text}`)
    }
    const peers = nodes.map(readPeer)
    if (days !== undefined && !/^[1-9]\d{0,4}$/.test(days)) {
      throw new UsageError(`--keep takes a number of days, not '${days}'`)
    }
    const [key, secret, folder] = [keyOf(), secretOf(), await checkedFolderOf(text)]
    const stop = interruption()
    // Node.js forgets that nohup has the process ignore this.
    if (process.stdout.isTTY !== true && process.stdin.isTTY !== true) process.on('SIGHUP', () => {})
    const stopped = new Promise<void>(resolve => { stop.addEventListener('abort', () => { resolve() }) })
    const closing: Array<() => Promise<void>> = []
    try {
      const db = await openDatabase(data, folder)
      closing.unshift(async () => { await db.close() })
      const replicator = Replicator(db, {
        peers,
        role: 'observer',
        secret,
        // It takes values as they are, whatever the program has made of them.
        schema: { newest: Number.MAX_SAFE_INTEGER, oldest: 1 }
      })
      closing.unshift(async () => { await replicator.close() })
      const failed = new Promise<never>((resolve, reject) => {
        replicator.on('error', error => {
          // Nothing follows any more, so whoever has started this has to know.
          if (replicator.status === 'failed') reject(error)
          else output.note(error.message)
        })
      })
      failed.catch(() => {})
      const kept = keep(replicator, folder, {
        key,
        onError: (error: Error & { code?: unknown }) => {
          // These two end the command, with their own message.
          if (replicator.status === 'failed' || error.code === codes.archiveBehind) return
          output.note(`Waiting: ${error.message}`)
        },
        ...days === undefined ? {} : { keepMs: Number(days) * DAY_MS }
      })
      // On the way out after another error, that one is the cause.
      closing.unshift(async () => { await Promise.allSettled([kept.close()]) })
      const isThere = await Promise.race([kept.flush().then(() => true), stopped, failed])
      const stats = kept.stats()
      if (isThere === true) {
        // It goes on, whether or not anybody can read this.
        await output
          .tell(stats, `Everything up to position ${stats.position} is in ${text}, and what is written follows`)
          .catch(() => {})
      }
      const waits = setTimeout(() => {
        const { running, error } = kept.stats()
        if (running || error !== null || isThere !== true) return
        output.note(`Another node writes the archive ${text}, or did until now: this one waits to take its place`)
      }, PATIENCE_MS).unref()
      await Promise.race([stopped, failed]).finally(() => { clearTimeout(waits) })
      // An observer lags: what was acknowledged before the signal belongs into the archive.
      const doubt = replicator.status === 'ready'
        ? await replicator.sync().then(() => null, ({ message }: Error) => message)
        : replicator.stats().waitingFor
      await kept.close()
      if (doubt !== null) {
        const held = kept.stats().position === 0 ? 'Nothing was archived' : 'The last writes may be missing'
        throw new ReplicatorError(codes.archiveBehind, `${held}, since the cluster could not be asked: ${doubt}`)
      }
    } finally {
      for (const close of closing) await close()
    }
    return true
  }
})

function readPeer (text: string): { host: string, port: number } {
  const [, host = '', port = ''] = PEER.exec(text) ?? []
  // Before a database is made for it.
  if (host === '' || Number(port) < 1 || Number(port) > 65_535) {
    throw new UsageError(`A node is like db1:3000, not '${text}'`)
  }
  return { host, port: Number(port) }
}
