/** A node on LevelDB with a client, and a measure of how much text their process takes in at once. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import { Replicator } from '../../index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'
import { clients, secrets } from './served.ts'

export interface Metered {
  readonly owner: any
  /** Ends the client's present connection. */
  disconnect (): void
  /**
   * Runs `work`, and asserts that at most so many characters come at once: parsed without a pause, decoded by the
   * client without a pause, or given by overlapping gets of the node's store. `decodedMax` replaces the client's limit.
   */
  within<Result> (charsMax: number, name: string, work: () => Promise<Result>, decodedMax?: number): Promise<Result>
}

const timeoutMs = 120_000

export async function metered (t: Test, kind: 'node' | 'client'): Promise<Metered> {
  const folder = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  const root: any = new ClassicLevel(folder)
  let peak = 0
  if (kind === 'node') meterGets(root, chars => { peak = Math.max(peak, chars) })
  const node = Replicator(root, { secret: secrets.members, durability: 'memory', writeTimeoutMs: timeoutMs, readTimeoutMs: timeoutMs })
  serve(node, { clients })
  let stream: ReturnType<typeof node.createServer>
  const client = connect({ secret: secrets.all, transport: () => (stream = node.createServer()), timeoutMs, failureTimeoutMs: timeoutMs })
  t.teardown(async () => {
    await client.close()
    await root.close()
    await rm(folder, { recursive: true })
  })
  await node.ready()
  const within: Metered['within'] = async (charsMax, name, work, decodedMax = charsMax) => {
    const [{ parse }, { decode }] = [JSON, TextDecoder.prototype]
    let decodedPeak = 0
    const parsed = burstMeter(chars => { peak = Math.max(peak, chars) })
    const decoded = burstMeter(chars => { decodedPeak = Math.max(decodedPeak, chars) })
    JSON.parse = (text, reviver) => parse(parsed(text), reviver)
    TextDecoder.prototype.decode = function (...args) { return decoded(decode.apply(this, args)) }
    peak = 0
    try {
      const result = await work()
      t.ok(peak <= charsMax && decodedPeak <= decodedMax, `${name}: ${peak} characters at once, ${decodedPeak} decoded`)
      return result
    } finally {
      JSON.parse = parse
      TextDecoder.prototype.decode = decode
    }
  }
  return { owner: kind === 'node' ? node : client, within, disconnect: () => { stream.destroy() } }
}

function burstMeter (report: (chars: number) => void): (text: string) => string {
  let chars = 0
  return text => {
    if (chars === 0) queueMicrotask(() => { chars = 0 })
    report(chars += String(text).length)
    return text
  }
}

function meterGets (root: any, report: (chars: number) => void): void {
  let [running, chars] = [0, 0]
  for (const method of ['_get', '_getMany']) {
    const original = root[method]
    root[method] = async (...args: unknown[]) => {
      if (running++ === 0) chars = 0
      const result = await original.apply(root, args).finally(() => running--)
      for (const value of [result].flat()) if (typeof value === 'string') report(chars += value.length)
      return result
    }
  }
}
