/** The adapter of examples/better-auth, with the real Better Auth. */
import { execFile } from 'node:child_process'
import { copyFile, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { installFromNpm } from '../support/from-npm.ts'
import { application } from '../support/recipes.ts'
import { defer, manual } from '../support/toolkit.ts'

const timeout = 600_000
const VERSION = '1.7.33'
const STRANGERS = 50
const baseURL = 'http://127.0.0.1'
const secret = 'b7f1c3a95e2d4086a1f3c5e7d9b02468'
const ann = { name: 'Ann', email: 'ann@example.org', password: 'a long password' }
const packages = installFromNpm(`better-auth-${VERSION}`, [`better-auth@${VERSION}`, '@better-auth/test-utils@1.7.27', 'vitest@5'])

/** A folder with the adapter, and all that it imports. */
async function project (t: Test): Promise<string> {
  const directory = await application(t, packages, ['', '/table', '/client', '/serve'])
  await copyFile('examples/better-auth/adapter.js', join(directory, 'adapter.mjs'))
  return directory
}

/** Starts a node, and a client of it. Returns both with the exports of the project, and the README's `auth`. */
async function start (t: Test): Promise<any> {
  const file = join(await project(t), 'exports.mjs')
  const modules = ['quorum-level', 'quorum-level/table', 'quorum-level/client', 'quorum-level/serve', './adapter.mjs']
  const betterAuth = "export { betterAuth } from 'better-auth'\nexport { magicLink } from 'better-auth/plugins'"
  await writeFile(file, [...modules.map(name => `export * from '${name}'`), betterAuth].join('\n'))
  const api = await import(pathToFileURL(file).href)
  const r = api.Replicator(new MemoryLevel(), { secret: 'the secret of the members' })
  defer(t, () => r.db.close())
  api.serve(r, { clients: [{ secret }] })
  const client = api.connect({ secret, transport: () => r.createServer() })
  defer(t, () => client.close())
  const authOn = (db: object, more: object = {}): Promise<any> => manual('examples/better-auth/README.md').run('auth', {
    ...api,
    r: db,
    betterAuth: (options: object) =>
      api.betterAuth({ ...options, baseURL, secret, telemetry: { enabled: false }, logger: { disabled: true }, ...more })
  }, 'auth')
  return { ...api, r, client, authOn }
}

const cookieOf = (response: Response): Headers =>
  new Headers({ cookie: response.headers.getSetCookie().map(cookie => cookie.split(';')[0]).join('; ') })

test("the adapter passes all of Better Auth's suites", { timeout }, async t => {
  const cwd = await project(t)
  await copyFile('test/fixtures/better-auth-suite.js', join(cwd, 'adapter.test.mjs'))
  const vitest = [join(packages, 'node_modules/vitest/vitest.mjs'), 'run', '--reporter=json', '--outputFile=report.json']
  const env = { BETTER_AUTH_TELEMETRY: '0' }
  const error = await new Promise(resolve => execFile(process.execPath, [...vitest, '--testTimeout=120000'], { cwd, env }, resolve))
  const [{ assertionResults: results }] = JSON.parse(await readFile(join(cwd, 'report.json'), 'utf8')).testResults
  const others = results.filter(({ status }: any) => status !== 'passed')
  t.deepEqual(others.map(({ title, status, failureMessages }: any) => [title, status, failureMessages[0]?.slice(0, 400)]), [])
  t.ok(results.length > 400, `${results.length} tests have run`)
  t.error(error, 'Vitest succeeds')
})

test('each query of a sign-in and of a session uses an index', { timeout }, async t => {
  const { r, client, authOn, table, magicLink } = await start(t)
  let token = ''
  const plugins = [magicLink({ sendMagicLink: (link: { token: string }) => { token = link.token } })]
  const more = { plugins, session: { updateAge: 0 } }
  const { adapter } = await (await authOn(r, more)).$context
  for (let i = 0; i < STRANGERS; i++) {
    const expiresAt = new Date(Date.now() + 3_600_000)
    const { id: userId } = await adapter.create({ model: 'user', data: { name: 'Stranger', email: `${i}@example.org` } })
    await adapter.create({ model: 'account', data: { userId, accountId: userId, providerId: 'credential' } })
    await adapter.create({ model: 'session', data: { userId, token: `stranger-${i}`, expiresAt } })
    await adapter.create({ model: 'verification', data: { identifier: `stranger-${i}`, value: 'any', expiresAt } })
  }

  // The adapter reads only by iterate(), whose filter sees each row that a query examines.
  const seen = new Set<string>()
  const queries = new Set<string>()
  const prototype = Object.getPrototypeOf(table(r, 'any'))
  const { iterate } = prototype
  prototype.iterate = function (index: string, query: any) {
    queries.add(index === 'primary' && query.eq === undefined ? 'a scan' : index)
    return iterate.call(this, index, { ...query, filter: (row: any) => seen.add(row.id) && query.filter(row) })
  }
  const strangers = new Set<string>()
  for (const model of ['user', 'account', 'session', 'verification']) {
    for (const { id } of await adapter.findMany({ model })) strangers.add(id)
  }
  t.deepEqual([[...queries], seen.size], [['a scan'], 4 * STRANGERS], 'a scan would be noticed')

  for (const [name, db] of [['node', r], ['client', client]]) {
    seen.clear()
    queries.clear()
    const { api, $context } = await authOn(db, more)
    const body = { ...ann, email: `${name}-${ann.email}` }
    const { user } = await api.signUpEmail({ body })
    const headers = cookieOf(await api.signInEmail({ body, asResponse: true }))
    t.equal((await api.getSession({ headers })).user.id, user.id)
    t.equal((await api.listSessions({ headers })).length, 2)
    await api.revokeOtherSessions({ headers })
    await api.signOut({ headers })
    t.equal(await api.getSession({ headers }), null)
    await api.signInMagicLink({ body: { email: body.email }, headers })
    t.equal((await api.magicLinkVerify({ query: { token }, headers })).user.id, user.id)
    // A social sign-in looks up its account so.
    const { internalAdapter } = await $context
    await internalAdapter.linkAccount({ userId: user.id, providerId: 'github', accountId: name })
    t.equal((await internalAdapter.findAccountByKey({ providerId: 'github', accountId: name })).userId, user.id)
    await internalAdapter.findVerificationValue('absent')

    const expected = ['accountId', 'email-unique', 'expiresAt', 'identifier', 'primary', 'token-unique', 'userId']
    t.deepEqual([...queries].sort(), expected, `${name}: the indexes`)
    t.equal(seen.intersection(strangers).size, 0, `${name}: no row of another user is examined`)
  }
})

test('concurrent calls take an address once, consume a token once, and lose no increment', { timeout }, async t => {
  const { r, client, authOn } = await start(t)
  const auths = await Promise.all([r, client, r, client].map(db => authOn(db, { rateLimit: { storage: 'database' } })))
  const adapters = await Promise.all(auths.map(async ({ $context }) => (await $context).adapter))
  const [first] = adapters

  const signUps = await Promise.all(auths.map(({ api }) => api.signUpEmail({ body: ann, asResponse: true })))
  t.deepEqual(signUps.map(({ status }) => status).sort(), [200, 422, 422, 422])
  t.deepEqual([await first.count({ model: 'user' }), await first.count({ model: 'account' })], [1, 1])

  await first.create({ model: 'verification', data: { identifier: 'once', value: 'any', expiresAt: new Date() } })
  const token = { model: 'verification', where: [{ field: 'identifier', value: 'once' }] }
  t.equal((await Promise.all(adapters.map(adapter => adapter.consumeOne(token)))).filter(Boolean).length, 1)

  await first.create({ model: 'rateLimit', data: { key: 'login', count: 0 } })
  const hit = { model: 'rateLimit', where: [{ field: 'key', value: 'login' }], increment: { count: 1 } }
  const hits = await Promise.all(adapters.map(adapter => adapter.incrementOne(hit)))
  t.deepEqual(hits.map(({ count }) => count).sort(), [1, 2, 3, 4])
})

test('the loser of two sign-ups with one address gets no cookie', { timeout }, async t => {
  const { r, authOn } = await start(t)
  // Both sign-ups have found the address free before either commits.
  const bothHaveRead = Promise.withResolvers<void>()
  let count = 0
  const before = async (): Promise<void> => {
    if (++count === 2) bothHaveRead.resolve()
    await bothHaveRead.promise
  }
  const { api } = await authOn(r, { session: { cookieCache: { enabled: true } }, databaseHooks: { user: { create: { before } } } })
  const responses = await Promise.all([1, 2].map(() => api.signUpEmail({ body: ann, asResponse: true })))
  t.deepEqual(responses.map(({ status, headers }) => [status, headers.getSetCookie().length]).sort(), [[200, 2], [422, 0]])
})

test('a session finds its user with each kind of id', { timeout }, async t => {
  for (const generateId of [false, 'serial', 'uuid']) {
    const { r, authOn } = await start(t)
    const { api } = await authOn(r, { advanced: { database: { generateId } } })
    const headers = cookieOf(await api.signUpEmail({ body: ann, asResponse: true }))
    t.equal((await api.getSession({ headers }))?.user.email, ann.email, `generateId: ${generateId}`)
  }
})
