import test from 'tape'
import { Discovery } from '../../../lib/browser/discovery.ts'
import { realEnvironment } from '../../../lib/base/env.ts'

test('in a browser, names are refused once, and nothing else happens', { timeout: 30_000 }, async (t) => {
  const codes: unknown[] = []
  const discover = (names: ConstructorParameters<typeof Discovery>[2]): Discovery => new Discovery(realEnvironment, undefined, names, {
    onFound: () => { t.fail('finds somebody') },
    onError: error => { codes.push((error as { code?: string }).code) }
  })
  for (const names of [[], [{ srv: 'a' }, { dns: 'b', port: 1 }]]) {
    const discovery = discover(names)
    discovery.start()
    discovery.refresh()
    t.deepEqual(discovery.missing, [])
    discovery.stop()
  }
  t.deepEqual(codes, ['LEVEL_NOT_SUPPORTED'])
})
