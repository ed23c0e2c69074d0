import type { Mutant } from './index.ts'

const health = 'lib/core/members/failure-detector.ts'
const rules = 'test/unit/core/failure-detector.test.ts'
const failover = 'test/sim/failover.test.ts'

/** Of the failure detector. */
export const healthMutants: readonly Mutant[] = [
  {
    name: 'links: nobody takes over',
    file: 'lib/core/views/takeover.ts',
    find: 'return this.gained.length > 0',
    replace: 'return false',
    test: 'test/transcript/link-sets.test.ts'
  },
  {
    name: 'links: a fixed coordinator is taken over',
    file: 'lib/core/views/takeover.ts',
    find: '!peers.allowsTakeover(view.coordinator) &&',
    replace: 'false &&',
    test: 'test/transcript/link-sets.test.ts'
  },
  {
    name: 'detector: a closed connection says nothing',
    file: 'lib/net/links/links.ts',
    find: 'error.code === codes.connectionLost && !link.isDropped',
    replace: 'false',
    test: failover
  },
  {
    name: 'detector: a closed connection ends the lease',
    file: 'lib/core/core.ts',
    find: '    role.onDown(peer)\n',
    replace: '    role.onDown(peer)\n    if (byPeer) heartbeats.leases.release(peer)\n',
    test: failover
  },
  {
    name: 'detector: a distant member gets no more time to redial',
    file: 'lib/core/members/heartbeats.ts',
    find: 'this.#failureDetector.onRoundTrip(from, this.#host.now - sent)',
    replace: '',
    test: failover
  },
  {
    name: 'detector: a session that this node closed counts',
    file: health,
    find: 'record.isClosed = byPeer',
    replace: 'record.isClosed = true',
    test: rules
  },
  {
    name: 'detector: a new session clears the score',
    file: health,
    find: '    record.isUp = true\n',
    replace: '    record.isUp = true\n    record.score = 0\n',
    test: rules
  },
  {
    name: 'detector: probation runs while writes wait',
    file: health,
    find: "view === 'open' && record.probationLeftMs > 0",
    replace: 'record.probationLeftMs > 0',
    test: rules
  }
]
