/** The code of docs/exchange.md, as it stands there. */
import { readFileSync } from 'node:fs'
import { importEntry } from './entry-points.ts'

const page = readFileSync('docs/exchange.md', 'utf8')

export function blockOf (name: 'two nodes' | 'page' | 'server'): string {
  const code = new RegExp(`<!-- runs: ${name} -->\n\`\`\`js\n(.*?)\`\`\``, 's').exec(page)?.[1]
  if (code === undefined) throw new RangeError(`docs/exchange.md has no code for ${name}`)
  return code
}

/** Runs a block with these variables, on this port. Gives those of its own that `results` names. */
export async function runBlock<Results> (name: 'two nodes' | 'server', port: number, scope: object, results: string): Promise<Results> {
  const load = (name: string): Promise<object> => name.startsWith('quorum-level') ? importEntry('.', name) : import(name)
  const all = { load, ...scope }
  const body = blockOf(name).replaceAll('3000', String(port)).replace(/^import (\{.*\}) from (.*)$/gm, 'const $1 = await load($2)')
  const module = `export default async ({ ${Object.keys(all).join(', ')} }) => {\n${body}\nreturn { ${results} }\n}`
  const { default: run } = await import(`data:text/javascript,${encodeURIComponent(module)}`) as { default: (scope: object) => Promise<Results> }
  return await run(all)
}
