/** A read cache with room for a few values, so that it evicts in most tests. The other suites have the default size. */
import { Replicator } from '../../index.ts'
import { sampler } from '../support/tier.ts'
import { wrapAlone } from './replicated.ts'
import { classicTestsMin, makeClassicLevel, runSuite } from './suite.ts'

runSuite(makeClassicLevel, wrapAlone(Replicator, { cacheBytes: 700 }), classicTestsMin, sampler(3))
