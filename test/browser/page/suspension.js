/** A page that writes without end, to an eventual node and to a live copy, and has no code for its suspension. */
import { BrowserLevel } from 'browser-level'
import { Replicator } from 'quorum-level/eventual'
import { collection, mirror, purge } from 'quorum-level/live/client'

const { localStorage, sessionStorage } = globalThis
const json = { valueEncoding: 'json' }
const mutators = { async add (tx, key) { tx.put(key, (await tx.get(key) ?? 0) + 1) } }
const pause = () => new Promise(resolve => setTimeout(resolve, 20))
const problem = text => { localStorage.setItem(`problem ${text}`, '') }
const harness = globalThis.harness = { node: 0, copy: 0, BrowserLevel, Replicator, collection, purge }

harness.mirrorIn = (db, user) => mirror(db, `/live/${user}`, { user, mutators })
harness.mirror = (name, user) => harness.mirrorIn(new BrowserLevel(name, json), user)

/** Notes each acknowledged key where later pages find it. */
async function keepWriting (kind, write) {
  while (sessionStorage.getItem('stop') === null) {
    const key = `${kind} ${Math.random()}`
    try {
      await write(key)
      localStorage.setItem(key, '')
      harness[kind]++
    } catch (error) {
      // A node's write that was in flight, and one that has waited through a suspension, may fail.
      if (kind !== 'node' || !/^LEVEL_(STORE_FAILED|TIMEOUT)$/.test(error.code)) problem(`${error.code} ${error.message}`)
    }
    await pause()
  }
}

async function runNode () {
  const db = harness.db = new BrowserLevel('notes', json)
  const logger = { debug () {}, info () {}, warn (text) { if (text.includes('damaged')) problem(text) }, error () {} }
  const replicator = harness.replicator = Replicator(db, { logger })
  // On a busy machine, the browser may release the lock of a reloaded page later than the node waits.
  replicator.on('error', ({ code, message }) => { if (code !== 'LEVEL_ALREADY_WRAPPED') problem(`${code} ${message}`) })
  while (await db.open().then(() => false, error => error.cause?.code === 'LEVEL_ALREADY_WRAPPED'));
  // A second writer would lose one of these increments.
  await keepWriting('node', key => replicator.transaction(async tx => {
    tx.put('count', (await tx.get('count') ?? 0) + 1)
    tx.put(key, 1)
  }))
}

async function runCopy () {
  const copy = harness.live = await harness.mirror('counts', 'ann')
  harness.rows = collection(copy)
  // Each key is written once, and stays.
  harness.rows.subscribe(({ updated, deleted }) => {
    if (updated.length + deleted.length > 0 && copy.complete) problem('a collection went back')
  })
  await copy.sync()
  await keepWriting('copy', key => copy.mutate('add', key))
}

const parts = { '/both': [runNode, runCopy], '/node': [runNode], '/copy': [runCopy] }[globalThis.location.pathname] ?? []
harness.ended = Promise.all(parts.map(run => run()))
