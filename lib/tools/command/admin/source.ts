import { codes } from '../../../base/errors.ts'
import { isAddress } from '../ask-monitor.ts'
import type { ParsedOptions } from '../command.ts'
import { AdminError } from '../command.ts'
import type { Output } from '../output.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'
import type { DataSource } from './data.ts'
import { dataOf } from './data.ts'
import type { Salvage } from './salvage.ts'
import { withDirectory } from './stopped-node.ts'

export const sourceOptions = {
  local: { what: "read this node's local data, which may be stale; needs no majority" },
  ...nodeOptions
} as const

export const sourceHelp = `${nodeHelp} NODE may also be a stopped node's directory, which is not modified.`

const withoutCluster = new Set<unknown>([codes.timeout, codes.inDoubt, codes.unreachable])

/** Runs `fn` on the data at `text`: an address or a directory. */
export async function withData<Result> (
  text: string, options: ParsedOptions<typeof sourceOptions>, output: Output, fn: (data: DataSource) => Promise<Result>,
  salvage?: Salvage
): Promise<Result> {
  if (!isAddress(text)) return await withDirectory(text, output, fn, salvage)
  try {
    return await fn(dataOf(await AdminClient.of(text, options, 'data'), output, options.local))
  } catch (error) {
    if (error instanceof AdminError && withoutCluster.has(error.code) && !options.local) {
      error.message += '. To read what this node has without the others, add --local'
    }
    throw error
  }
}
