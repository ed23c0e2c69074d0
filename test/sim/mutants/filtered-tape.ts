/** Stands for `tape` where a bug is planted. If `ONLY_TEST` is set, it skips each test with another title. */
import tape from 'tape'

let hasTest = false

// Without a test, tape prints no plan, and a stale hint would look like a crash.
process.once('beforeExit', () => {
  if (!hasTest) console.log('1..0')
})

export default function test (title: string, options: tape.TestOptions, run: tape.TestCase): void {
  if ((process.env.ONLY_TEST ?? title) !== title) return
  hasTest = true
  tape(title, options, run)
}
