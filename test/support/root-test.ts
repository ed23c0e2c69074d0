import test from 'tape'

/** Declares a test that mounts a file system. For any user but root on Linux, it is skipped, and says so. */
export function rootTest (name: string, options: test.TestOptions, body: test.TestCase): void {
  const isRoot = process.platform === 'linux' && process.getuid?.() === 0
  test(name, options, isRoot ? body : async t => { t.skip(`"${name}" needs root on Linux`) })
}
