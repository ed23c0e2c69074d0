/** The flag, and the port that it leads to. */
import test from 'tape'
import { recordOf, targetsOf } from '../../../../lib/run/forward/targets.ts'
import { readForwards } from '../../../../lib/tools/command/program/forward-flag.ts'

const timeout = 30_000
const read = (texts: string): ReturnType<typeof readForwards> => readForwards(texts.split(','), { port: 3100, monitor: 9000 })

test('--forward takes addresses as people type them', { timeout }, async t => {
  const hosts = {
    '80:8080': '127.0.0.1',
    ' 80:8080\r': '127.0.0.1',
    'localhost:80:8080': '127.0.0.1',
    '0.0.0.0:80:8080': '0.0.0.0',
    '[::]:80:8080': '::',
    ':::80:8080': '::',
    '[0:0:0:0:0:0:0:1]:80:8080': '::1',
    '[fe80::1%eth0]:80:8080': 'fe80::1%eth0'
  }
  for (const [text, host] of Object.entries(hosts)) t.same(read(text), [{ host, port: 80, target: 8080 }], text)
  t.is(read('127.0.0.1:80:8080,[::1]:80:8080,81:8080').length, 3)
})

test('--forward refuses what cannot work, and says what to write', { timeout }, async t => {
  for (const text of ['', '8080', '0:80', '80:65536', ':80:8080', '*:80:8080', 'db1:80:8080', '80:db1:8080', '0.0.0.0:80', '80:8080/tcp', '-1:80']) {
    t.throws(() => read(text), /takes \[IP:\]PORT:PROGRAM_PORT, like/, text)
  }
  for (const text of ['8080:8080', '10.0.0.1:80:80', '80:81,81:80', '80:81,81:82']) t.throws(() => read(text), /would lead to itself/, text)
  t.throws(() => read('80:8080,10.0.0.1:80:8081'), /two ports of the program/)
  t.throws(() => read('3100:8080'), /--forward and --port must differ/)
  t.throws(() => read('0.0.0.0:80:9000'), /--forward and --monitor must differ/)
})

test('a port leads where its counterpart on the active machine does, and otherwise to its own PROGRAM_PORT', { timeout }, async t => {
  const cases: Array<[string, own: string, active: string, isHere: boolean, expected: Array<number | null>]> = [
    ['the same flags in another order', '80:1,81:2', '81:2,80:1', false, [1, 2]],
    ['a holder without a record', '80:1', '', false, [1]],
    ['a port is being added', '0.0.0.0:80:1,81:2', '81:2', false, [1, 2]],
    ['a port is being replaced', '80:1', '81:2', false, [1]],
    ["the program's port is being changed", '0.0.0.0:80:2', '0.0.0.0:80:1', false, [1]],
    ['a private port becomes a public one', '0.0.0.0:80:2', '80:1', false, [2]],
    ['nodes on one machine', '80:1,81:2', '90:11,91:12', true, [11, 12]],
    ["those, with the program's ports in common", '80:1,81:2', '90:2,91:1', true, [1, 2]],
    ['those, while a port is being added', '80:1,81:2', '90:12', true, [1, 2]],
    ['those, with a public and a private port', '0.0.0.0:80:1', '90:11', true, [1]],
    ["the active machine's forwarder", '80:81', '81:82', false, [null]],
    ["this machine's forwarder", '80:81', '81:80', true, [null]]
  ]
  const records = (texts: string): ReturnType<typeof recordOf>[] => texts === '' ? [] : read(texts).map(recordOf)
  for (const [name, own, active, isHere, expected] of cases) t.same(targetsOf(records(own), records(active), isHere), expected, name)
})
