/** The names in the types of all entry points: exports, methods, options, events, fields, codes and other literals. */
import { resolve } from 'node:path'
import ts from 'typescript'
import { entryPoints } from './entry-points.ts'

/**
 * For each path, the names under it. The steps of a path are separated by spaces: an entry point, an export (`typeof:` for a
 * value), then fields, `(0)` for a parameter, `()` for a result, and `[]` for the items of an array, promise or iterator.
 */
export type Declared = Record<string, string[]>

type Steps = Map<string, ts.Type[]>

const CONTAINER = /^(Readonly)?Array$|^Promise$|^Async(Iterable|IterableIterator|Generator)$/
/** These say what a function needs of the replicator that it is given. It may come to need less. */
const REQUIREMENT = / (Replicated|Watched|RestoreOptions into|typeof:(archive|dump|acquire|tryAcquire|runOnOne|monitor|versioned|Lock) \(0\))$/
const isName = (step: string): boolean => !/^[([]/.test(step)

class Declarations {
  /** The exports of each entry point. */
  readonly entries = new Map<string, Steps>()
  readonly #checker: ts.TypeChecker
  readonly #exported = new Set<ts.Symbol>()

  constructor (root: string) {
    const files = [...entryPoints(root)].map(([name, file]) => [name, resolve(root, file)] as const)
    const { config } = ts.readConfigFile(resolve(root, 'tsconfig.json'), ts.sys.readFile)
    const { options } = ts.parseJsonConfigFileContent({ ...config, include: [] }, ts.sys, resolve(root))
    const program = ts.createProgram(files.map(([, file]) => file), options)
    const checker = this.#checker = program.getTypeChecker()
    for (const [name, file] of files) {
      const steps: Steps = new Map()
      for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file) as ts.SourceFile) as ts.Symbol)) {
        const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
        const isTypeOnly = exported.declarations?.some(ts.isTypeOnlyExportDeclaration) === true
        this.#exported.add(symbol)
        if (symbol.flags & ts.SymbolFlags.Type) steps.set(exported.name, [checker.getDeclaredTypeOfSymbol(symbol)])
        if (symbol.flags & ts.SymbolFlags.Value && !isTypeOnly) steps.set(`typeof:${exported.name}`, [checker.getTypeOfSymbol(symbol)])
      }
      this.entries.set(name, steps)
    }
  }

  /** A class that no entry point exports is internal, wherever its name shows. */
  isInternal ({ symbol }: ts.Type): boolean {
    return symbol !== undefined && (symbol.flags & ts.SymbolFlags.Class) !== 0 && !this.#exported.has(symbol)
  }

  /** The members of unions and intersections count one by one. */
  partsOf (types: readonly ts.Type[]): ts.Type[] {
    return types.flatMap((type) => type.isUnionOrIntersection() ? this.partsOf(type.types) : [type])
  }

  stepsFrom (types: readonly ts.Type[]): Steps {
    const checker = this.#checker
    const steps: Steps = new Map()
    const add = (step: string, ...next: readonly ts.Type[]): void => { steps.set(step, [...steps.get(step) ?? [], ...next]) }
    for (const type of this.partsOf(types)) {
      if (type.isStringLiteral()) add(`'${type.value}'`)
      if (!(type.flags & ts.TypeFlags.Object)) continue
      if (checker.isTupleType(type) || CONTAINER.test(type.symbol?.name ?? '')) {
        add('[]', ...checker.getTypeArguments(type as ts.TypeReference))
        continue
      }
      for (const property of type.getProperties()) {
        if (/^(#|_|prototype$)/.test(property.name) || property.declarations?.some(isOurs) !== true) continue
        add(property.name, checker.getTypeOfSymbol(property))
      }
      for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
        if (signature.declaration === undefined || !isOurs(signature.declaration)) continue
        for (const [i, parameter] of signature.parameters.entries()) add(`(${i})`, checker.getTypeOfSymbol(parameter))
        add('()', signature.getReturnType())
      }
    }
    return steps
  }
}

function isOurs (node: ts.Node): boolean {
  return !node.getSourceFile().fileName.includes('/node_modules/')
}

/** Lists each type once, under its shortest path. */
export function listDeclared (root: string): Declared {
  const declarations = new Declarations(root)
  const declared: Declared = {}
  const listed = new Set<unknown>()
  const queue = [...declarations.entries]
  for (const [path, steps] of queue) {
    const names = [...steps.keys()].filter(isName).sort()
    if (names.length > 0) declared[path] = names
    for (const [step, types] of steps) {
      if (REQUIREMENT.test(`${path} ${step}`)) continue
      // The instances of one of our generic types share their symbol.
      const keyOf = (type: ts.Type): unknown => {
        const symbol: ts.Symbol | undefined = type.aliasSymbol ?? type.symbol
        return !step.startsWith('typeof:') && symbol?.declarations?.some(isOurs) === true ? symbol : type
      }
      const isExport = !path.includes(' ')
      const fresh = declarations.partsOf(types.filter((type) => isExport || !listed.has(type.aliasSymbol)))
        .filter((type) => isExport || type.isStringLiteral() || !(listed.has(keyOf(type)) || declarations.isInternal(type)))
      for (const type of [...types, ...fresh]) listed.add(keyOf(type))
      queue.push([`${path} ${step}`, declarations.stepsFrom(fresh)])
    }
  }
  return Object.fromEntries(Object.entries(declared).sort(([a], [b]) => a < b ? -1 : 1))
}

/** Gives a function that tells which names are under a path in `root`, whatever its types are called there. */
export function declaredIn (root: string): (path: string) => string[] {
  const declarations = new Declarations(root)
  return (path) => {
    const [entry = '', ...rest] = path.split(' ')
    let steps: Steps = declarations.entries.get(entry) ?? new Map()
    for (const step of rest) steps = declarations.stepsFrom(steps.get(step) ?? [])
    return [...steps.keys()]
  }
}
