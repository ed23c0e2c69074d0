import test from 'tape'

/** Gives a function that declares tests. Unless `condition` holds, they are skipped, and say that they `need` this. */
export function testIf (condition: boolean, need: string): (name: string, options: test.TestOptions, body: test.TestCase) => void {
  return (name, options, body) => { test(name, options, condition ? body : async t => { t.skip(`"${name}" needs ${need}`) }) }
}

/** For a test that mounts a file system. */
export const rootTest = testIf(process.platform === 'linux' && process.getuid?.() === 0, 'root on Linux')
