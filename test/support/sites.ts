/** Sites of an exchange in virtual time, whose deltas a test carries itself. */
import { ErrorReporter } from '../../lib/base/error-reporter.ts'
import type { Receipt } from '../../lib/add-ons/exchange/delta-transport.ts'
import type { Header } from '../../lib/add-ons/exchange/model/delta.ts'
import { decodeHeader, encodeHeader } from '../../lib/add-ons/exchange/model/delta.ts'
import { folderTransport } from '../../lib/add-ons/exchange/folder/index.ts'
import type { Head } from '../../lib/add-ons/exchange/model/head.ts'
import type { Vector } from '../../lib/add-ons/exchange/model/vector.ts'
import type { ExchangeOptions } from '../../lib/add-ons/exchange/options.ts'
import { readScope } from '../../lib/add-ons/exchange/options.ts'
import type { Scope } from '../../lib/add-ons/exchange/scope.ts'
import { OtherSites } from '../../lib/add-ons/exchange/other-sites.ts'
import { ExchangeRun } from '../../lib/add-ons/exchange/run.ts'
import type { Site } from '../../lib/add-ons/exchange/site.ts'
import { conflictsOf } from '../../lib/add-ons/exchange/conflicts.ts'
import { kernelParts } from '../../lib/replicator/kernel/kernel-parts.ts'
import { kernelOf } from '../../lib/replicator/kernel/kernel.ts'
import type { DatabaseReplicator } from '../../lib/replicator/replicator.ts'

export interface Delta {
  header: Header
  pieces: Uint8Array[]
}

export interface Running {
  site: Site
  scope: Scope
  errors: Array<Error & { code?: string }>
  conflicts (): Promise<any[]>
  stop (): Promise<void>
}

/** What `exchange()` runs, with batches of `batchKeys`. */
export function runSite (replicator: DatabaseReplicator<any>, options: ExchangeOptions = {}, batchKeys = 2000, onHead = (_head: Head) => {}): Running {
  const kernel = kernelOf(replicator)!
  const errors: Error[] = []
  const onError = (error: Error) => { errors.push(error) }
  const { decoder, direction, scope } = readScope(kernel, options, onError)
  Object.assign(scope, { batchKeys })
  const run = new ExchangeRun({ kernel, scope, options, direction, folderTransport, events: {}, others: new OtherSites(), errors: new ErrorReporter(kernel.env, onError), onError, onHead })
  const stopping = new AbortController()
  const done = kernelParts.get(replicator)!.runner.lifecycle.until('node').then(() => run.run(stopping.signal)).catch(onError)
  return {
    site: run.site,
    scope,
    errors,
    async conflicts () {
      const all = []
      for await (const conflict of conflictsOf(run.site, scope, decoder)) all.push(conflict)
      return all
    },
    async stop () {
      stopping.abort()
      await done
    }
  }
}

export async function exported ({ site }: Running, since: Vector): Promise<Delta | null> {
  const outgoing = await site.export(since)
  if (outgoing === null) return null
  try {
    const pieces: Uint8Array[] = []
    for (let isLast = false; !isLast;) {
      const piece = await outgoing.piece(pieces.length)
      pieces.push(piece.bytes)
      isLast = piece.isLast
    }
    return { header: decodeHeader(encodeHeader(outgoing.header)), pieces }
  } finally {
    await outgoing.close()
  }
}

export async function deliver ({ site }: Running, { header, pieces }: Delta): Promise<Receipt> {
  for (const piece of pieces) {
    const receipt = await site.receive(header, piece)
    if (receipt !== 'stored') return receipt
  }
  return 'stored'
}

/** Like `carry()`, but continues an interrupted delta if it can, and breaks off after `piecesMax` pieces. */
export async function carrySome (from: Running, to: Running, piecesMax: number): Promise<{ pieces: number, isContinued: boolean, receipt: Receipt | null }> {
  const { vector } = await to.site.summary()
  const remainder = await to.site.remainder((await from.site.summary()).vector)
  const segment = remainder && await from.site.exportRemainder(remainder)
  const outgoing = segment ?? await from.site.export(vector)
  const result = { pieces: 0, isContinued: segment !== null, receipt: null as Receipt | null }
  try {
    while (result.pieces < (outgoing === null ? 0 : piecesMax) && (result.receipt ?? 'stored') === 'stored') {
      const { bytes } = await outgoing!.piece(result.pieces++)
      result.receipt = await to.site.receive(outgoing!.header, bytes, segment === null ? undefined : remainder!)
    }
    return result
  } finally {
    await outgoing?.close()
  }
}

/** Gives one site what it lacks of another. Resolves with the delta, if there was one. */
export async function carry (from: Running, to: Running): Promise<Delta | null> {
  const delta = await exported(from, (await to.site.summary()).vector)
  if (delta !== null) await deliver(to, delta)
  return delta
}

/** Writes to the key 'x' until the log has lost all that it has now. */
export async function outrunLog (replicator: DatabaseReplicator<any>): Promise<void> {
  const { end } = replicator.stats()
  while (replicator.stats().logStart <= end + 1) await replicator.db.put('x', 'x'.repeat(30_000))
}
