import { required } from './draft.ts'
import { decodeRow, decodeValue } from './model/records.ts'
import type { Vector } from './model/vector.ts'
import { covers } from './model/vector.ts'
import type { Scope } from './scope.ts'
import type { Site } from './site.ts'

/** Whether the site holds a version of its own, from any run, that `known` does not cover. */
export async function hasOwnWritesBeyond (site: Site, { keys }: Scope, known: Vector): Promise<boolean> {
  for (;;) {
    const { vector } = await site.settle()
    const answer = await site.steps.read(async snapshot => {
      // A writer belongs to one site, so checking one version suffices. Start with the newest writers.
      for (const [writer, last] of [...vector].reverse()) {
        const counter = (known.get(writer) ?? 0) + 1
        if (counter > last) continue
        const range = [keys.value({ writer, counter }), keys.value({ writer, counter: last + 1 })] as const
        const { entries: [first] } = await snapshot.entries(range, 1)
        if (first === undefined) continue
        const [row] = await snapshot.getMany([keys.row(decodeValue(first[1]).key)])
        if (decodeRow(required(row)).versions.some(version => version.writer === writer && version.isOwn)) return true
      }
      return false
    })
    // Retry after a concurrent write, which may have replaced the version sought.
    if (answer === true || (answer === false && covers(vector, (await site.settle()).vector))) return answer
  }
}
