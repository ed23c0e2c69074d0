/** The routes that show and change the members, show the locks, and run a scrub. */
import { hostAndPort } from '../../base/host-and-port.ts'
import type { ReplicatorStats } from '../../replicator/stats.ts'
import { toJson } from '../archive/dump.ts'
import { flag, list, object, text } from './fields.ts'
import type { Route } from './job.ts'
import { heldLocks } from './locks.ts'
import type { Member, Members } from './protocol.ts'

export const members: Route = ({ replicator }, request) => {
  object({})(request, 'request')
  return { run: async () => membersIn(replicator.stats()) }
}

export const remove: Route = ({ replicator }, request) => {
  const { member, force } = object({ member: text, force: flag })(request, 'request')
  return {
    change: { member, force },
    async run () {
      await replicator.removePeer(member, { force })
      return {}
    }
  }
}

export const recover: Route = ({ replicator }, request) => {
  const { members } = object({ members: list(text) })(request, 'request')
  return {
    change: { members },
    run: async () => ({ ...await replicator.recover(members), minConsensus: replicator.stats().minConsensus })
  }
}

export const locks: Route = (node, request) => {
  object({})(request, 'request')
  return {
    async * run () {
      for await (const lock of heldLocks(node)) yield [lock]
      return {}
    }
  }
}

export const scrub: Route = ({ replicator }, request) => {
  object({})(request, 'request')
  return {
    // Run as a task, so that a shutdown aborts the scrub and the HTTP server can close.
    run: gone => replicator.task(async closing => {
      const report = await replicator.scrub({ signal: AbortSignal.any([gone, closing]) }).catch((error: unknown) => {
        throw closing.aborted ? closing.reason : error
      })
      return { ...report, differingKeys: report.differingKeys.map(toJson) }
    })
  }
}

export const acknowledge: Route = ({ replicator }, request) => {
  object({})(request, 'request')
  return { change: {}, run: async () => ({ acknowledged: await replicator.acknowledgeDamage() }) }
}

export const overwritten: Route = ({ kernel }, request) => {
  object({})(request, 'request')
  return {
    async * run () {
      const entries = kernel.overwritten()
      try {
        for (;;) {
          const { done, value: entry } = await entries.next()
          if (done === true) return entry
          yield [entry]
        }
      } finally {
        await entries.return({ dropped: 0, unreadable: 0 })
      }
    }
  }
}

function membersIn (stats: ReplicatorStats): Members {
  const { id, name, status, waitingFor, cluster, applied, secrets } = stats
  const observer = stats.role === 'observer'
  const self = { id, name, applied, observer, address: null, connected: true, secret: null, why: '' }
  const nodes = [self, ...stats.peers]
    .filter(({ id, observer }) => observer || stats.members.includes(id))
    .map(({ id, name, observer, address, connected, applied, secret, why }): Member => ({
      id,
      name,
      role: observer ? 'observer' : stats.witnesses.includes(id) ? 'witness' : 'member',
      address: address && hostAndPort(address),
      connected,
      live: stats.live.includes(id),
      coordinator: stats.coordinator?.id === id,
      applied,
      secret,
      why
    }))
  nodes.sort((a, b) => Number(a.role === 'observer') - Number(b.role === 'observer') || a.name.localeCompare(b.name))
  return { id, name, status, waitingFor, cluster, nodes, secrets }
}
