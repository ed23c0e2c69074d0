/** Recognises a program that has crashed below a wrapper which lives on. An unknown wrapper counts as the program. */
import type { Process } from './table.ts'

/** `node`, and its flags. */
const NODE = String.raw`^\S+( (-r|--require|--import) \S+| -\S+)* `
/** The command lines of the wrappers that wait for a change of files when their child has ended. */
const WATCHER = new RegExp(
  String.raw`${NODE}(--watch(-path\S*)?|\S*/((nodemon|node-dev|ts-node-dev)(\.js)?|tsx(/dist/cli\.mjs)? watch)) `
)
/** The command lines of the package managers, which only wait for their script. npm replaces its own. */
const MANAGER = new RegExp(String.raw`^npm |${NODE}\S*/(yarn(-[\d.]+)?|pnpm)(\.[cm]?js)? `)

/**
 * Whether every Node.js process is a known wrapper, and something shows that the program has ended: a watcher without
 * a child, or `hasCrashed`, the failure of the last process that used Level.
 */
export function isOnlyWrappers (all: readonly Process[], hasCrashed: boolean): boolean {
  const nodes = all.filter(one => one.isNode())
  if (!nodes.every(one => WATCHER.test(one.words()) || MANAGER.test(one.words()))) return false
  return hasCrashed || nodes.some(one => WATCHER.test(one.words()) && !all.some(({ parent }) => parent === one.pid))
}
