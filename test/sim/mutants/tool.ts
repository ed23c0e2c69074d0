import type { Mutant } from './index.ts'

export const toolMutants: readonly Mutant[] = [
  {
    name: 'tool: readLog() repeats entries after a retry',
    file: 'lib/tools/log.ts',
    find: 'next = position + 1',
    replace: 'next = position',
    test: 'test/unit/tools/command/log.test.ts'
  },
  {
    name: 'tool: commands try a secret file only as it was saved',
    file: 'lib/tools/command/secret.ts',
    find: '[exact, trimmed(exact)]',
    replace: '[exact]',
    test: 'test/unit/tools/command/files.test.ts'
  },
  {
    name: 'tool: the odd last byte of a secret in UTF-16 becomes a character',
    file: 'lib/tools/command/secret.ts',
    find: 'isUtf8(bytes) || ',
    replace: 'bytes[0] === 0xff || isUtf8(bytes) || ',
    test: 'test/unit/tools/command/serve.test.ts'
  },
  {
    name: 'tool: a restriction in a comment is ignored beside another right',
    file: 'lib/tools/command/serve/access-line.ts',
    find: ': namesOtherRestriction(comment, rights)',
    replace: ': false',
    test: 'test/unit/tools/command/access-line.test.ts'
  },
  {
    name: 'tool: a comment in a list of secrets goes on after a CR',
    file: 'lib/tools/command/serve/access-list.ts',
    find: '|\\r(?!\\n|[ \\t][^\\r\\n]*\\n))',
    replace: ')',
    test: 'test/unit/tools/command/access-line.test.ts'
  },
  {
    name: 'tool: a dump can be read by every user',
    file: 'lib/tools/command/admin/output-file.ts',
    find: "'wx', 0o600",
    replace: "'wx'",
    test: 'test/unit/tools/command/files.test.ts'
  },
  {
    name: 'tool: put removes a TTL without asking',
    file: 'lib/tools/command/admin/put.ts',
    find: '(old.ttlMs ?? ttlMs) !== undefined',
    replace: 'ttlMs !== undefined',
    test: 'test/unit/tools/command/put.test.ts'
  },
  {
    name: 'tool: a heading in a list of secrets has all rights',
    file: 'lib/tools/command/serve/access-line.ts',
    find: '!isOneSecret && !HEX_SECRET.test(word)',
    replace: 'false',
    test: 'test/unit/tools/command/access-line.test.ts'
  },
  {
    name: 'tool: a load lists a queue before it has written its jobs',
    file: 'lib/add-ons/archive/queue-guard.ts',
    find: 'return key[0] === 0x21 &&',
    replace: 'return false &&',
    test: 'test/unit/add-ons/archive/load-refusals.test.ts'
  },
  {
    name: 'tool: a dump ignores the writes that are only in the log',
    file: 'lib/tools/command/admin/unapplied-writes.ts',
    find: 'first + i > position',
    replace: 'false',
    test: 'test/unit/tools/command/dump.test.ts'
  },
  {
    name: 'tool: an export of an archive revives deleted keys',
    file: 'lib/tools/command/program/export-archive.ts',
    find: 'for (const operation of write.last)',
    replace: 'for (const operation of write.operations)',
    test: 'test/unit/tools/command/export-archive.test.ts'
  },
  {
    name: 'tool: serve takes an empty variable for a secret',
    file: 'lib/tools/command/serve/secrets.ts',
    find: 'env[source] ? [',
    replace: 'env[source] !== undefined ? [',
    test: 'test/unit/tools/command/serve.test.ts'
  },
  {
    name: 'tool: sql takes 1e300 for an integer',
    file: 'lib/tools/command/sql/value-kinds.ts',
    find: 'Number.isSafeInteger(value)',
    replace: 'Number.isInteger(value)',
    test: 'test/unit/tools/command/column-type.test.ts'
  },
  {
    name: 'tool: a simulated sector that is rewritten after a failed fsync is never synced',
    file: 'lib/tools/sim/file.ts',
    find: 'else versions.push(content)\n      this.#falselyClean.delete(sector)',
    replace: 'else versions.push(content)',
    test: 'test/unit/tools/sim/file.test.ts'
  },
  {
    name: "tool: the transport suite's pattern hides reordered chunks",
    file: 'lib/tools/transport-suite/bytes.ts',
    find: '0x9e3779b1) >>> 24',
    replace: '0x9e3779b1) & 0xff',
    test: 'test/unit/tools/transport-pattern.test.ts'
  }
]
