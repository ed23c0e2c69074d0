import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import tape from 'tape'
import { CoreCluster } from '../support/core-cluster.ts'
import { listSources } from '../support/list-sources.ts'
import { founded, membersOf, present } from './members.ts'
import { Story } from './story.ts'

// What happens, step by step, as `spec/stories` tells it. A change of the protocol is a change of these files:
// `STORIES=write npm test -- transcript stories` writes them anew. Read the difference before you commit it.

const timeout = 30_000
const folder = 'spec/stories'
const isRewritten = process.env.STORIES === 'write'

const stories: Record<string, () => Story> = {
  founding () {
    const cluster = new CoreCluster('abc', { minConsensus: 1 })
    const story = new Story(cluster, 'a, b and c list one another, and start for the first time.')
    cluster.startAll()
    return story.until(() => isAtRest(cluster))
  },

  write () {
    const cluster = founded('abc', 1)
    const story = new Story(cluster, 'a coordinates. A write is called on b, and read on c.')
    const write = cluster.write('b', 'x', 'new')
    return story.upTo('c persists 6..6').read('c', 'x')
      .until(() => write.settlement !== null)
      .until(() => cluster.node('c').disk.data.get('x') === 'new').read('c', 'x')
  },

  takeover () {
    const cluster = founded('abc', 1)
    const story = new Story(cluster, 'a coordinates, and dies in the middle of a write: b has it in its log, c has not.')
    const write = cluster.write('c', 'x', 'new')
    story.upTo('b>a ack(6)')
    cluster.crash('a')
    return story.until(() => write.settlement !== null).read('b', 'x').read('c', 'x')
  },

  join () {
    const cluster = founded('abc', 1)
    const story = new Story(cluster, 'd is new, and knows the others. a coordinates.')
    cluster.join('d')
    return story.until(() => membersOf(cluster, 'd') === 'abcd' && isAtRest(cluster)).read('d', 'x')
  },

  leave () {
    const cluster = founded('abcd', 1)
    const story = new Story(cluster, 'a coordinates, and is to leave for good.')
    cluster.remove('a', 'a')
    return story.until(() => cluster.node('a').gone && isAtRest(cluster))
  }
}

/** Nothing is left to do. */
function isAtRest (cluster: CoreCluster): boolean {
  return cluster.steps().length === 0 && present(cluster).every(({ core }) => core?.ready === true)
}

for (const [name, tell] of Object.entries(stories)) {
  tape(`the story of ${name}`, { timeout }, async (t) => {
    const path = `${folder}/${name}.txt`
    const { text } = tell()
    if (isRewritten) writeFileSync(path, text)
    const written = existsSync(path) ? readFileSync(path, 'utf8') : ''
    t.deepEqual(text.split('\n'), written.split('\n'), `it is the one in ${path}; if the protocol was to change: STORIES=write npm test -- transcript stories`)
  })
}

/** The index of the step that an arrow stands for, from `at` on; -1 if there is none. */
function find (steps: readonly string[], arrow: string, at: number): number {
  const [, from = '', to = '', what = ''] = /^(\w)->>(\w): (\w+)$/.exec(arrow) ?? []
  const step = from === to ? `${from} ${what}` : `${from}>${to} ${what}`
  return steps.findIndex((line, i) => i >= at && (line === step || line.startsWith(`${step} `) || line.startsWith(`${step}(`)))
}

tape('what the drawings show happens, in that order', { timeout }, async (t) => {
  const page = readFileSync(`${folder}/README.md`, 'utf8')
  const drawings = [...page.matchAll(/## A (\w+)\n+```mermaid\n(.*?)```/gs)]
  t.deepEqual(drawings.map(([, name]) => name), ['write', 'takeover', 'join'])
  for (const [, name, drawing = ''] of drawings) {
    const steps = readFileSync(`${folder}/${name}.txt`, 'utf8').split('\n')
    let [at, fork, last] = [0, 0, 0]
    for (const line of drawing.split('\n').map(line => line.trim())) {
      if (line === 'par') fork = last = at
      else if (line === 'and' || line === 'end') {
        last = Math.max(last, at)
        at = line === 'and' ? fork : last
      } else if (line.includes('->>')) {
        at = find(steps, line, at) + 1
        if (at === 0) return t.fail(`${name}: ${line}`)
      }
    }
    t.ok(at > 0, name)
  }
})

tape('there are no other stories', { timeout }, async (t) => {
  const told = listSources(folder).filter((file) => file.endsWith('.txt')).map((file) => file.slice(0, -4))
  t.deepEqual(told.sort(), Object.keys(stories).sort())
})
