import { UsageError } from '../options.ts'
import type { Row, Scenario } from '../scenario.ts'

export const collection: Scenario = {
  name: 'collection',
  title: 'A list in React',
  about: 'Chromium shows the first 50 open rows by rank, of rows with 200 bytes of JSON, with the queries of examples/react/README.md. ' +
    "Dexie's liveQuery has an index that fits, a bare event stream, and no outbox. Each time ends after the frame that shows the result. " +
    'A remote change counts from the call of put() on a node in memory; a burst is 20 of them, 50 ms apart, and counts from the last. ' +
    "Memory is the heap and its buffers after garbage collection; for a row, what exceeds Dexie's. " +
    'The first download is measured once, and TanStack DB shares it. The rest is the median of --repeats, each in a new page.',
  parts: ['list-small', 'list-large'],
  columns: [
    { key: 'editMs', title: 'edit ms', digits: 1 },
    { key: 'remoteMs', title: 'remote ms', digits: 1 },
    { key: 'burstMs', title: 'burst ms', digits: 1 },
    { key: 'burstRatio', title: 'burst / remote', digits: 1 },
    { key: 'reloadMs', title: 'reload ms', digits: 1 },
    { key: 'downloadMs', title: 'first download ms', digits: 1 },
    { key: 'heapMb', title: 'memory MB', digits: 1 },
    { key: 'rowBytes', title: 'bytes/row', digits: 0 }
  ],
  async measure (bench) {
    const { listRows } = bench.settings
    if (listRows < 100) throw new UsageError('--list-rows takes at least 100, of which the page shows 50')
    // No other scenario needs Vite or Playwright.
    const [{ buildSite }, { measurePages }] = await Promise.all([import('../collection/site.ts'), import('../collection/rounds.ts')])
    const project = await buildSite(bench)
    const rows: Row[] = []
    for (const part of bench.parts) rows.push(...await measurePages(bench, project, part, part === 'list-large' ? 10 * listRows : listRows))
    return rows
  }
}
