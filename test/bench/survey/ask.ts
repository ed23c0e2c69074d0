import { Agent, request } from 'node:http'

export const host = '127.0.0.1'
const agent = new Agent({ keepAlive: true, timeout: 2000 })

/** Resolves with the JSON of the answer, or with its text. Much cheaper than `fetch()`, whose CPU the servers would lack. */
export function ask (port: number, method: string, path: string, body?: object, more: object = {}): Promise<any> {
  return new Promise((resolve, reject) => {
    const headers = { 'content-type': 'application/json', ...more }
    request({ host, port, method, path, agent, headers }, response => {
      const chunks: Buffer[] = []
      response.on('error', reject).on('data', chunk => chunks.push(chunk)).on('end', () => {
        const text = Buffer.concat(chunks).toString()
        if (response.statusCode! >= 300) reject(new Error(`${method} ${path}: ${response.statusCode} ${text}`))
        else resolve(/^[[{]/.test(text) ? JSON.parse(text) : text)
      })
    }).on('error', reject).end(body && JSON.stringify(body))
  })
}
