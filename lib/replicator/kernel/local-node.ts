import { codes, ReplicatorError } from '../../base/errors.ts'
import { lineAt } from '../../core/model/lineage.ts'
import type { ReadSet } from '../../core/model/read-set.ts'
import { NO_LINE } from '../../core/model/read-set.ts'
import type { Kernel } from './kernel.ts'
import type { KernelParts } from './kernel-parts.ts'
import { kernelParts } from './kernel-parts.ts'
import type { Mark } from './serving.ts'

/** The part of the kernel that only `runActive()` needs. It stands apart, so that other add-ons do not load it. */
export class LocalNode {
  readonly kernel: Kernel
  readonly #runner: KernelParts['runner']

  constructor (kernel: Kernel) {
    const parts = kernelParts.get(kernel.db)
    if (parts === undefined) throw new ReplicatorError(codes.closed, 'The database was released')
    this.kernel = kernel
    this.#runner = parts.runner
  }

  /** Whether the node has failed, and no restart is going to replace it. */
  get hasFailedForGood (): boolean { return this.kernel.status === 'failed' && !this.#runner.willRestart }

  /** See `Owner.graceMs`. */
  get graceMs (): number { return this.#runner.node.core?.ownership.graceMs(this.kernel.env.now()) ?? 0 }

  /** Whether a connected member is silent, or reports that it does not hear this node. */
  isCutOff (member: string): boolean {
    const slowness = this.#runner.node.core?.slowness
    // `isCutOff()` alone grows more patient as commits slow down, which a flapping link makes them do.
    return slowness !== undefined && (slowness.isQuiet(member) || slowness.isCutOff(member))
  }

  /** Returns the last position visible on this node. A history id's entry is never deferred, so that id is applied. */
  mark (): Mark {
    const { core } = this.#runner.node
    return { line: (core && lineAt(core.lineageApplied, core.visible)) ?? NO_LINE, position: core?.visible ?? 0 }
  }

  /** Submits a write that rejects with LEVEL_CONFLICT if anything in `reads` was written after its position. */
  submit (body: Uint8Array, reads: ReadSet): Promise<unknown> {
    const { env, settings } = this.kernel
    return this.#runner.node.requests.transact(body, '', false, reads, env.now() + settings.writeTimeoutMs)
  }

  /** Writes a line to the logger, if there is one. */
  info (message: string): void {
    if (this.kernel.settings.logger !== null) this.#runner.notices.log(message, 'info')
  }
}
