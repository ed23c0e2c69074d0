/** A plain Level program of the survey. `GET /INDEX/COUNT` makes one of `levelCalls` that many times. */
import { createServer } from 'node:http'
import { ClassicLevel } from 'classic-level'
import { fillLevel, levelCalls, repeat } from './level-calls.ts'

const db = new ClassicLevel<string, any>('data')
await db.open()

async function answer (path: string): Promise<void> {
  if (path === '/fill') return await fillLevel(db)
  const [index = 0, count = 0] = path.slice(1).split('/').map(Number)
  const { callers = 1, call } = levelCalls[index]!
  await repeat(count, callers, () => call(db))
}

createServer((request, response) => {
  answer(request.url ?? '').then(() => response.end('{}'), (error: Error) => response.writeHead(500).end(error.stack))
}).listen(Number(process.argv[2]), '127.0.0.1')
