import { createHash } from 'node:crypto'
import test from 'tape'
import { readLine } from '../../../../lib/tools/command/serve/access-line.ts'
import { hasDefaultSeeds, seedsOr } from '../../../support/seeds.ts'

const timeout = 30_000
const bytesOf = (seed: number, outputLength: number): Buffer => createHash('shake256', { outputLength }).update(String(seed)).digest()
const secret = bytesOf(0, 16).toString('hex')

/** Empty if the text is accepted. */
function refusalOf (text: string): string {
  const lines = text.split(/(?<=\n)/)
  try {
    for (const i of lines.keys()) readLine(lines[i]!, `line ${i + 1}`)
    return ''
  } catch (error) {
    return (error as Error).message
  }
}

/** The numbers of the lines that are accepted with a doubt. */
function doubtsOf (text: string): number[] {
  const lines = text.split(/(?<=\n)/)
  return [...lines.keys()].flatMap(i => readLine(lines[i]!, `line ${i + 1}`)?.doubt === undefined ? [] : i + 1)
}

const names = ['billing-department', 'BILLING_SERVICES', 'BillingAPIClients', 'tenants.eu-west-1', 'shop/geschäftskunden', 'team-2026-reports']

test('headings and rules are no secrets', { timeout }, async (t) => {
  const lines = [
    ...names.flatMap(name => ['[@]', '[[@]]', '@:', '---@---', '==@==', '**@**'].map(frame => frame.replace('@', name))),
    ...['-', '=', '*', '_', '/', '─', '-=', '+--'].map(part => part.repeat(20))
  ]
  t.deepEqual(lines.filter(line => !refusalOf(line).includes('Begin it with #')), [])
  t.deepEqual(lines.filter(line => refusalOf(`#${line}`) !== ''), [])
  t.deepEqual(lines.filter(line => doubtsOf(`${line} read-only`).length !== 1), [], 'with rights, they are doubtful')
})

test('the placeholders and comments of other formats may be secrets, and are doubtful', { timeout }, async (t) => {
  const frames = ['{@}', '<@>', '(@)', '//@', ';@', '/*@*/', '<!--@-->']
  const words = [...frames.flatMap(frame => names.map(name => frame.replace('@', name))), `//${secret}`, `[${secret}]`, 'BILLING_SERVICES=']
  t.deepEqual(words.flatMap(word => [word, `${word} read-only`]).filter(line => doubtsOf(line).length !== 1), [])
  t.deepEqual([...names, secret].flatMap(doubtsOf), [])
})

test('a right is not taken for a part of a name', { timeout }, async (t) => {
  const joined = [...',;|&+'].flatMap(mark => ['read-only', 'readOnly', 'sublevel=b'].map(right => `a${mark}${right}`))
  const isAccepted = (name: string): boolean => refusalOf(`${secret} sublevel=${name}`) === ''
  const isDoubtful = (name: string): boolean => doubtsOf(`${secret} sublevel=${name}`).length > 0
  t.deepEqual([...joined, '{{tenant}}', 'a!b'].filter(isAccepted), [])
  t.deepEqual(['a, read-only', 'a;', 'en,ro'].filter(name => !isDoubtful(name)), [])
  t.deepEqual(['read-only', 'users-read-only', 'a,b', 'a:b', '[a]', '$SYS_A'].filter(isDoubtful), [])
})

test('the secrets of generators and of people are accepted', { timeout }, async (t) => {
  const secrets = ['correct-horse-battery!', '$uper-secret-password', '"a-secret-in-quotes"', 'пароль-для-клиентов', 'x'.repeat(16)]
  for (const seed of seedsOr(0, 9999)) {
    const bytes = bytesOf(seed, 16)
    secrets.push(
      bytes.toString('hex'), `{${bytes.toString('hex')}}`, bytes.toString('base64'), bytes.toString('base64url'),
      String.fromCharCode(...bytes.map(byte => 33 + byte % 94))
    )
  }
  const refused = secrets.filter(word => refusalOf(word) !== '')
  // Rarely, a random text has the form of a heading: see spec/corner-cases.md#files-of-secrets.
  const isExcused = (word: string): boolean => !hasDefaultSeeds && /^([\w./:-]+:|\[[\w./:-]+\])$/.test(word)
  t.deepEqual(refused.filter(word => !isExcused(word)), [])
})
