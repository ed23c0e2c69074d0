// Runs a script of `programs.ts` from V8's code cache. Plain JavaScript, because each start of a program loads it.
const { existsSync, readFileSync, renameSync, writeFileSync } = process.getBuiltinModule('node:fs')
const { createRequire } = process.getBuiltinModule('node:module')
const { fileURLToPath } = process.getBuiltinModule('node:url')
const { cachedDataVersionTag, setFlagsFromString } = process.getBuiltinModule('node:v8')
const { Script } = process.getBuiltinModule('node:vm')

/** Runs the script beside the module of `meta`, in its place, and resolves with the exports. */
export async function runScript (meta, importModule, flags) {
  const filename = `${fileURLToPath(meta.url)}.script`
  const module = {}
  compile(filename).runInThisContext()(module, createRequire(meta.url))
  // Only now: with other flags, Node.js cannot use the code cache of its own modules.
  for (const flag of flags) setFlagsFromString(flag)
  return await module.exports.default(meta, importModule)
}

function compile (filename) {
  const source = readFileSync(filename, 'latin1')
  const cache = `${filename}.${cachedDataVersionTag()}.cache`
  if (existsSync(cache)) return new Script(source, { filename, cachedData: readFileSync(cache) })

  // All functions, and not only those that run at the start.
  setFlagsFromString('--no-lazy')
  const script = new Script(source, { filename })
  setFlagsFromString('--lazy')
  // Other processes may start meanwhile, and this one may be killed.
  writeFileSync(`${cache}.${process.pid}`, script.createCachedData())
  renameSync(`${cache}.${process.pid}`, cache)
  return script
}
