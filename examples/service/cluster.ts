/** Runs three nodes of the service on this machine, for this machine only. A node that is killed starts again. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

const newSecret = (): string => randomBytes(32).toString('hex')
const { PORT = '8081', DATA = './data', SECRET = newSecret(), ADMIN_TOKEN = newSecret() } = process.env
const host = '127.0.0.1'
const main = fileURLToPath(new URL('main.ts', import.meta.url))
const nodes = ['a', 'b', 'c'].map((name, i) => ({ name, port: Number(PORT) + i }))

const tokenFile = join(DATA, 'admin-token')
await mkdir(DATA, { recursive: true })
await writeFile(tokenFile, ADMIN_TOKEN, { mode: 0o600 })
console.log(`For admin commands: npx quorum-level members ${host}:${PORT}/monitor --token-file ${tokenFile}`)

const ending = new AbortController()
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => { ending.abort() })

await Promise.all(nodes.map(async ({ name, port }) => {
  const env = {
    ...process.env,
    SECRET,
    ADMIN_TOKEN,
    NAME: name,
    NODES: nodes.map(({ port }) => `${host}:${port}`).join(),
    MONITORS: nodes.map(({ port }) => `http://${host}:${port}/monitor`).join(),
    HOST: host,
    BIND: host,
    PORT: String(port),
    DATA: join(DATA, name)
  }
  while (!ending.signal.aborted) {
    const child = spawn(process.execPath, [...process.execArgv, main], { env, stdio: 'inherit' })
    console.log(`${name} starts at http://${host}:${port}, as process ${child.pid}`)
    const stop = (): void => { child.kill() }
    ending.signal.addEventListener('abort', stop)
    const [code] = await once(child, 'exit') as [number | null]
    ending.signal.removeEventListener('abort', stop)
    if (code !== null && code !== 0) {
      // It has said why, such as a port that is in use.
      process.exitCode = code
      ending.abort()
    }
    await delay(3000, undefined, { signal: ending.signal }).catch(() => {})
  }
}))
