/** The exports of the entry points in one object. Where two have the same name, the first one counts. */
export async function wholeApi (): Promise<any> {
  const modules = await Promise.all([
    import('../../index.ts'),
    import('../../lib/tools/sim/index.ts'),
    import('../../lib/add-ons/lock/index.ts'),
    import('../../lib/add-ons/table/index.ts'),
    import('../../lib/add-ons/queue/index.ts'),
    import('../../lib/add-ons/client/index.ts'),
    import('../../lib/add-ons/serve/index.ts'),
    import('../../lib/add-ons/live/index.ts'),
    import('../../lib/add-ons/live/client/index.ts'),
    import('../../lib/add-ons/archive/index.ts'),
    import('../../lib/add-ons/exchange/index.ts'),
    import('../../lib/add-ons/compat/index.ts'),
    import('../../lib/add-ons/adapters/keyv.ts'),
    import('../../lib/add-ons/adapters/session.ts'),
    import('../../lib/add-ons/adapters/rate-limit.ts'),
    import('../../lib/add-ons/schema.ts'),
    import('../../lib/tools/log.ts'),
    import('../../lib/add-ons/monitor/index.ts'),
    import('../../lib/net/transports/http.ts'),
    import('../../lib/net/transports/websocket.ts'),
    import('../../lib/tools/transport-suite/index.ts')
  ])
  return Object.assign({}, ...modules.reverse())
}
