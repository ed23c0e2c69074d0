/** Finds, in the types of all entry points, each call that takes options, and each object that must be closed. */
import { resolve } from 'node:path'
import ts from 'typescript'
import { entryPoints } from './entry-points.ts'

export interface OptionCall {
  readonly names: Set<string>
  /** Whether the call returns a promise. */
  isAsync: boolean
}

const OPTIONS = /^(options|opts|query|range)$|Options$/
const ENDS = /^(close|release|stop|return)$|^__@asyncIterator@/
const DISPOSES = /^__@(asyncDispose|dispose)@/

const fileOf = (node: ts.Node): string => node.getSourceFile().fileName
const isOurs = (node: ts.Node): boolean => !fileOf(node).includes('/node_modules/')
const isPublic = (node: ts.Node): boolean => (isOurs(node) || fileOf(node).endsWith('/abstract-level.d.ts')) &&
  !ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal')

/** The members of unions and intersections count one by one. */
function partsOf (types: readonly ts.Type[]): ts.Type[] {
  return types.flatMap(type => type.isUnionOrIntersection() ? partsOf(type.types) : [type])
}

/** The calls by titles such as `prune`, `new KeyvStore` or `Table.get`. */
export function listOptionCalls (): Map<string, OptionCall> {
  return searchTypes().calls
}

/** The calls whose result has a method that ends it, each with whether its type allows `await using`. */
export function listClosableResults (): Map<string, boolean> {
  return searchTypes().closables
}

/**
 * Starts at the exports, and follows results, properties and the parameters of callbacks. It skips classes that no
 * entry point exports.
 */
function searchTypes (): { calls: Map<string, OptionCall>, closables: Map<string, boolean> } {
  const files = [...entryPoints('.').values()].map(file => resolve(file))
  const { config } = ts.readConfigFile('tsconfig.json', ts.sys.readFile)
  const program = ts.createProgram(files, ts.parseJsonConfigFileContent({ ...config, include: [] }, ts.sys, '.').options)
  const checker = program.getTypeChecker()
  const typesOf = (symbols: readonly ts.Symbol[]): ts.Type[] => symbols.map(symbol => checker.getTypeOfSymbol(symbol))
  const exports = files.flatMap(file =>
    checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file) as ts.Node) as ts.Symbol))
  const targetOf = (symbol: ts.Symbol): ts.Symbol =>
    symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
  const exported = new Set(exports.map(targetOf))
  const calls = new Map<string, OptionCall>()
  const closables = new Map<string, boolean>()
  const visited = new Set<ts.Symbol>()

  /** The names in a parameter, if it is called like options, or all its properties are optional. */
  function optionsIn (parameter: ts.Symbol): string[] | null {
    const type = checker.getTypeOfSymbol(parameter)
    const parts = partsOf([checker.getBaseConstraintOfType(type) ?? type]).filter(({ flags }) => flags & ts.TypeFlags.Object)
    const properties = parts.flatMap(part => part.getProperties())
    const isOptions = [parameter, ...parts.map(({ symbol }) => symbol)].some(symbol => OPTIONS.test(symbol?.name ?? '')) ||
      (properties.length > 0 && properties.every(({ flags }) => flags & ts.SymbolFlags.Optional))
    return isOptions ? properties.map(({ name }) => name).filter(name => !name.startsWith('_')) : null
  }

  function visitCalls (title: string, type: ts.Type): void {
    for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
      if (signature.declaration === undefined || !isPublic(signature.declaration)) continue
      for (const names of signature.parameters.map(optionsIn)) {
        if (names === null) continue
        const call = calls.get(title) ?? { names: new Set(), isAsync: false }
        for (const name of names) call.names.add(name)
        call.isAsync = signature.getReturnType().symbol?.name === 'Promise'
        calls.set(title, call)
      }
      const result = checker.getAwaitedType(signature.getReturnType())?.getNonNullableType()
      const members = result?.getProperties().map(({ name }) => name) ?? []
      if (members.some(name => ENDS.test(name))) closables.set(title, members.some(name => DISPOSES.test(name)))
      const callbacks = partsOf(typesOf(signature.parameters)).flatMap(each => each.getCallSignatures())
      for (const each of [signature.getReturnType(), ...callbacks.flatMap(({ parameters }) => typesOf(parameters))]) {
        visitObject(`${title}()`, each)
      }
    }
  }

  function visitObject (path: string, given: ts.Type): void {
    for (const type of partsOf([checker.getAwaitedType(given) ?? given])) {
      const symbol: ts.Symbol | undefined = type.symbol
      if (symbol?.declarations?.some(isOurs) !== true || visited.has(symbol)) continue
      if (symbol.flags & ts.SymbolFlags.Class && !exported.has(symbol)) continue
      visited.add(symbol)
      for (const property of type.getProperties()) {
        const declaration = property.declarations?.find(isPublic)
        if (declaration === undefined || /^(#|_|prototype$)/.test(property.name)) continue
        const owner = (declaration.parent as ts.ClassDeclaration).name?.text ?? type.aliasSymbol?.name ?? path
        const member = checker.getNonNullableType(checker.getTypeOfSymbol(property))
        visitCalls(`${owner}.${property.name}`, member)
        visitObject(`${owner}.${property.name}`, member)
      }
    }
  }

  for (const symbol of exports) {
    const target = targetOf(symbol)
    if (!(target.flags & ts.SymbolFlags.Value) || symbol.declarations?.some(ts.isTypeOnlyExportDeclaration)) continue
    const type = checker.getTypeOfSymbol(target)
    visitCalls(type.getCallSignatures().length === 0 ? `new ${symbol.name}` : symbol.name, type)
  }
  return { calls, closables }
}
