/** Secrets that were copied with the syntax of a configuration file. */
import { createHash } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'tape'
import { readLine } from '../../../../lib/tools/command/serve/access-line.ts'
import type { Flags } from '../../../../lib/tools/command/serve/options.ts'
import { adminToken, memberSecrets } from '../../../../lib/tools/command/serve/secrets.ts'
import { startNode, TOKEN } from '../../../support/admin.ts'
import { runCommand } from '../../../support/run-command.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000
const flags = { 'secret-file': [] } as unknown as Flags

/** `@` stands for the secret. */
const forms: Record<string, string[]> = {
  nothing: ['@'],
  quotes: ['"@"', "'@'", '“@”', '"@",'],
  'a leading NAME=': ['SECRET=@', 'QUORUM_LEVEL_SECRET="@"', 'export SECRET=@', 'db.secret = @'],
  'a comment': ['@ # production', '# production\n@', '@\n#old', '@ // production', '; production\n@']
}

/** The secret and the warnings of each reader that takes such a text as one secret. */
async function readingsOf (text: string): Promise<Array<[secret: unknown, doubts: unknown[]]>> {
  const ofMembers: string[] = []
  const [secret] = await memberSecrets(flags, false, { QUORUM_LEVEL_SECRET: `${text}\r\n` }, ofMembers)
  if (/[^!-~]/.test(text)) return [[secret, ofMembers]]
  const ofToken: string[] = []
  const token = await adminToken(flags, { QUORUM_LEVEL_ADMIN_TOKEN: text }, ofToken)
  const line = readLine(text, 'the list', true)
  return [[secret, ofMembers], [token, ofToken], [line.word, [line.doubt]]]
}

test('a secret keeps its quotes, name or comment, and only such a one gets a warning', { timeout }, async (t) => {
  const wrong: string[] = []
  for (const seed of seedsOr(1, 100)) {
    const bytes = createHash('shake256', { outputLength: 16 + seed % 33 }).update(String(seed)).digest()
    for (const secret of [bytes.toString('hex'), bytes.toString('base64'), bytes.toString('base64url')]) {
      for (const [expected, frames] of Object.entries(forms)) {
        for (const text of frames.map(frame => frame.replace('@', secret))) {
          for (const [read, doubts] of await readingsOf(text)) {
            const named = /include (.+?)\./.exec(doubts.join())?.[1] ?? 'nothing'
            if (String(read) !== text || named !== expected || doubts.join().includes(secret)) wrong.push(text)
          }
        }
      }
    }
  }
  t.deepEqual(wrong, [])
})

test('a command whose token is refused names its quotes', { timeout }, async (t) => {
  const { node } = await startNode(t)
  const file = join(await tempDirectory(t), 'token')
  await writeFile(file, `"${TOKEN}"\n`)
  const { code, stderr } = await runCommand(['get', node, 'key', '--token-file', file])
  t.match(stderr, /missing or wrong.* include quotes/)
  t.deepEqual([code, stderr.includes(TOKEN)], [2, false])
})
