import { readFileSync } from 'node:fs'

const page = readFileSync('examples/transports/README.md', 'utf8')

/** The code in the page on transports, by the name of its part, or else by its heading. */
export const blocks = new Map(page.split('\n## ').slice(1).flatMap((text) => {
  const heading = text.slice(0, text.indexOf('\n'))
  return [...text.matchAll(/(?:<!-- part: ([^\n]*) -->\n)?```js\n(.*?)```/gs)].map(([, part = heading, code = '']) => [part, code] as const)
}))

const ours = new Map<string, () => Promise<object>>([
  ['quorum-level/transport/http', () => import('../../lib/net/transports/http.ts')],
  ['quorum-level/transport/websocket', () => import('../../lib/net/transports/websocket.ts')],
  ['quorum-level/transport/message-port', () => import('../../lib/net/transports/message-port.ts')],
  ['quorum-level/transport/test', () => import('../../lib/tools/transport-suite/index.ts')],
  ['./ipc-ports.js', () => import('../../examples/transports/ipc-ports.ts')]
])

/** Loads what a block imports. */
export async function load (name: string): Promise<object> {
  return await (ours.get(name)?.() ?? import(name))
}

/** Runs a block with these variables. Gives those that it has made. */
export async function runBlock (name: string, scope: object, results: readonly string[], change: (code: string) => string = (code) => code): Promise<object> {
  const code = blocks.get(name)
  if (code === undefined) throw new RangeError(`The manual has no code for ${name}`)
  const all: Record<string, unknown> = { load, ...scope }
  const body = change(code)
    .replace(/^import (\w+) from (.*)$/gm, 'const { default: $1 } = await load($2)')
    .replace(/^import (\{.*\}) from (.*)$/gm, 'const $1 = await load($2)')
  const module = `export default async ({ ${Object.keys(all).join(', ')} }) => {\n${body}\nreturn { ${results.join(', ')} }\n}`
  const { default: run } = await import(`data:text/javascript,${encodeURIComponent(module)}`) as { default: (scope: object) => Promise<object> }
  return await run(all)
}
