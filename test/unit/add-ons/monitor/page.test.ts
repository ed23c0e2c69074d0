import { runInNewContext } from 'node:vm'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { History } from '../../../../lib/add-ons/monitor/history.ts'
import type { Status } from '../../../../lib/add-ons/monitor/index.ts'
import { page } from '../../../../lib/add-ons/monitor/page.ts'
import { report } from '../../../../lib/add-ons/monitor/report.ts'
import { describeSelf } from '../../../../lib/add-ons/monitor/self.ts'

const timeout = 10_000

async function describe (t: Test): Promise<Status> {
  const replicator = Replicator(new MemoryLevel(), { name: 'berlin' })
  t.teardown(async () => { await replicator.close() })
  await replicator.ready()
  const history = new History(() => replicator.stats())
  return report(replicator, await describeSelf(replicator, history, null), history, [])
}

test('what has happened on another day does not look like today', { timeout }, async (t) => {
  const events = ['2026-12-22T23:59:58Z', '2026-12-24T00:00:01Z'].map(time => ({ at: Date.parse(time), text: 'Something' }))
  const markup = page({ ...await describe(t), at: Date.parse('2026-12-24T03:00:00Z'), events })
  t.deepEqual([...markup.matchAll(/<time.*?>(.*?)<\/time>/g)].map(([, text]) => text), ['00:00:01', '2026-12-22 23:59:58'])
})

test('the title of a page in the background says how the cluster is', { timeout }, async (t) => {
  const markup = page(await describe(t))
  const [, script = ''] = /<script>(.*)<\/script>/s.exec(markup) ?? []

  // What the script uses of a browser.
  const nothing = { nodeName: 'MAIN', childNodes: [], attributes: [] }
  const lost = { ...nothing, hidden: true }
  const document = {
    title: '● berlin: well', hidden: true, getElementById: () => lost, querySelector: () => nothing, addEventListener: () => {}
  }
  let [now, asked, isThere] = [0, 0, true]
  let run = (): void => {}
  const fetch = async (): Promise<object> => {
    asked++
    if (!isThere) throw new Error('gone')
    return { ok: true, text: async () => '' }
  }
  runInNewContext(script, {
    document,
    fetch,
    AbortSignal,
    location: { href: 'http://db1:9000/', host: 'db1:9000' },
    Node: { TEXT_NODE: 3 },
    Date: { now: () => now },
    DOMParser: class { parseFromString (): object { return { title: '■ berlin: not well', getElementById: () => nothing, querySelector: () => nothing } } },
    setTimeout: (next: () => void) => { run = next }
  })
  const pass = async (ms: number): Promise<string> => {
    now += ms
    run()
    await new Promise(resolve => { setImmediate(resolve) })
    return document.title
  }
  t.equal(await pass(2000), '● berlin: well')
  t.equal(asked, 0, 'which it does not ask all the time')
  t.equal(await pass(60_000), '■ berlin: not well')
  isThere = false
  t.equal(await pass(60_000), '■ No answer from db1:9000')
  t.equal(lost.hidden, false)
})

test('a name cannot reverse the text of the page', { timeout }, async (t) => {
  const status = await describe(t)
  for (const code of ['061c', '200e', '200f', '202a', '202b', '202c', '202d', '202e', '2066', '2067', '2068', '2069']) {
    const control = String.fromCharCode(parseInt(code, 16))
    const name = `db${control}1`
    const markup = page({ ...status, name, nodes: status.nodes.map(node => ({ ...node, name })), events: [{ at: 0, text: `${name} left` }] })
    t.deepEqual([markup.includes(control), markup.includes(`db\\u${code}1 left`)], [false, true], code)
  }
  t.ok(page({ ...status, name: 'می\u200cرود' }).includes('می\u200cرود'), 'other scripts, and their joiners, stay as they are')
})
