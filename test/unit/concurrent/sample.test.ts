/** The cases of `search.test.ts` that once differed, and a few random ones. */
import { EventEmitter } from 'node:events'
import test from 'tape'
import { takeHiddenErrors } from '../../support/hidden-errors.ts'
import { methodsOf } from '../paths/methods.ts'
import { calls } from './calls.ts'
import { Comparison } from './compare.ts'
import { currentCode, Scene } from './scene.ts'
import { conditionsBesideTtls, keptBesideRenewedTtls, overwrittenLargeValue, randomWaves } from './waves.ts'

const timeout = 120_000

/** These use all keys of their object, or none, or only call the others. The modes call `work()`. */
const withoutCall = {
  rows: ['check', 'drop', 'keyOf', 'range'],
  jobs: ['work'],
  cache: ['clear', 'iterator'],
  sessions: ['all', 'clear', 'createSession', 'length', 'load', 'regenerate'],
  limits: ['init', 'resetAll']
}

test('concurrent calls equal calls in turn', { timeout }, async t => await Scene.run(currentCode, 1, async scene => {
  const comparison = new Comparison(scene)
  for (const wave of [conditionsBesideTtls, keptBesideRenewedTtls, overwrittenLargeValue, ...randomWaves(1, 1)]) {
    t.deepEqual([...await comparison.differencesOf(wave), ...takeHiddenErrors()], [], wave.name)
  }
}))

test('each method of a table, a queue and a store has a call', { timeout }, async t => await Scene.run(currentCode, 1, async scene => {
  const called = calls.map(({ name }) => name.split(' ')[0])
  for (const name of Object.keys(withoutCall) as Array<keyof typeof withoutCall>) {
    const methods = methodsOf(scene.at('member')[name]).filter(method => !(method in EventEmitter.prototype))
    t.deepEqual(methods.filter(method => !called.includes(`${name}.${method}`)), withoutCall[name], name)
  }
}))
