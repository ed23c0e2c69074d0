import neostandard from 'neostandard'

export default [
  { ignores: neostandard.resolveIgnoresFromGitignore() },
  ...neostandard({ ts: true }),
  {
    rules: {
      // A function and an interface share the name `Replicator`; the compiler knows real redeclarations.
      '@typescript-eslint/no-redeclare': 'off',
      // `void promise` says that nobody waits for it, on purpose.
      'no-void': ['error', { allowAsStatement: true }]
    }
  },
  {
    files: ['lib/**/*.ts', 'bin/**/*.ts'],
    rules: {
      'no-restricted-syntax': ['error', {
        selector: 'MemberExpression[object.callee.name=/^set(Timeout|Interval)$/]',
        message: 'A timer can be a number, as in Electron. Use unrefTimer() of lib/base/env.ts.'
      }, {
        selector: 'BinaryExpression[operator="instanceof"][right.name=/^(Uint8Array|ArrayBuffer)$/]',
        message: 'Bytes can come from another realm, as in jsdom. Use isBytes() of lib/base/bytes.ts.'
      }]
    }
  }
]
