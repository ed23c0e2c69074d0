import { gzipSync } from 'node:zlib'
import test from 'tape'
import { TOKEN_HEADER } from '../../../../lib/add-ons/http-api/protocol.ts'
import { startNode, TOKEN } from '../../../support/admin.ts'

test('a body that cannot be parsed is refused with its cause', { timeout: 60_000 }, async (t) => {
  const { node, logged } = await startNode(t)
  const post = (body: string | Buffer): Promise<Response> =>
    fetch(`http://${node}/admin/get?reply=json`, { method: 'POST', headers: { [TOKEN_HEADER]: TOKEN }, body: Buffer.from(body) })
  const json = '{"keys":["a"]}'
  const cases: Array<[body: string | Buffer, message: RegExp]> = [
    ['{"keys":["a"],}', /not JSON: .*position 14/],
    ["{'keys':['a']}", /not JSON: .*position 1\b/],
    [`${json}\n${json}`, /not JSON: .*position 15/],
    ['{"keys":["a"],\r\n"ttl":True}', /not JSON: .*"ttl":True/],
    ['{"keys":', /not JSON: .*end/],
    [Buffer.from('{"keys":["é"]}', 'latin1'), /not UTF-8/],
    [Buffer.from(`\uFEFF${json}`, 'utf16le'), /not UTF-8/],
    [Buffer.from(json, 'utf16le'), /not UTF-8/],
    [Buffer.from(json, 'utf16le').swap16(), /not UTF-8/],
    [gzipSync(json), /without gzip/]
  ]
  for (const [body, message] of cases) {
    const response = await post(body)
    const { error } = await response.json()
    t.deepEqual([response.status, error.code], [400, 'LEVEL_PROTOCOL_ERROR'])
    t.match(error.message, message)
  }
  t.deepEqual(logged.filter(line => line.includes('True')), [], 'only the sender sees its text')
  t.deepEqual(await (await post(`\uFEFF${json}\r\n`)).json(), { values: [null] })
})
