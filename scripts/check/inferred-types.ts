/**
 * With `declaration`, which `tsc --init` sets, a module can export a value only if the compiler can name its type by
 * way of an entry point. For each entry point, this writes a module that exports all the values that it leads to.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'

const options: ts.CompilerOptions = {
  module: ts.ModuleKind.NodeNext,
  target: ts.ScriptTarget.ESNext,
  types: ['node'],
  strict: true,
  exactOptionalPropertyTypes: true,
  declaration: true,
  skipLibCheck: true
}

const helpers = [
  'declare function resultOf<Result> (fn: (...args: never) => Result): Result',
  'declare function itemOf<Item> (items: Iterable<Item> | AsyncIterable<Item>): Item'
]

/** Throws if a type cannot be named by a program that imports only one entry point. `folder` has the package. */
export function checkInferredTypes (folder: string, entries: readonly string[]): void {
  const host = cachingHost(folder)
  const path = join(folder, 'inferred.ts')
  const compile = (lines: string[]): ts.Program => {
    writeFileSync(path, lines.join('\n'))
    return ts.createProgram([path], options, host)
  }
  const failures = entries.flatMap(entry => {
    const imports = [`import * as entry from '${entry}'`, ...helpers]
    const values = listValues(compile(imports), path)
    const program = compile([...imports, ...values.map((value, i) => `export const value${i} = ${value}`)])
    const source = program.getSourceFile(path)
    return [...program.getSemanticDiagnostics(source), ...program.getDeclarationDiagnostics(source)]
      .map(({ messageText }) => `${entry}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`)
      .map(message => message.replace(/'value(\d+)'/, (_, i) => values[Number(i)] as string))
  })
  if (failures.length > 0) throw new Error(failures.join('\n'))
}

/** Expressions for the results of the exported functions, and for all their properties, results and items in turn. */
function listValues (program: ts.Program, path: string): string[] {
  const checker = program.getTypeChecker()
  const [statement] = program.getSourceFile(path)?.statements ?? []
  const module = checker.getSymbolAtLocation((statement as ts.ImportDeclaration).moduleSpecifier) as ts.Symbol
  const values: string[] = []
  const visited = new Set<ts.Declaration>()

  function visit (value: string, type: ts.Type): void {
    const signature = type.getCallSignatures().at(-1)
    if (signature !== undefined) {
      const result = signature.getReturnType()
      const call = `(await resultOf(${value}))`
      // A result that is a function, such as a transport, has a type of its own.
      if (result.getCallSignatures().length > 0) values.push(call)
      return visit(call, checker.getAwaitedType(result) ?? result)
    }
    if (!(type.getNonNullableType().flags & (ts.TypeFlags.Object | ts.TypeFlags.UnionOrIntersection))) return
    values.push(value)
    const present = type.getNonNullableType()
    const [first] = present.isIntersection() ? present.types : [present]
    if (/^(ReadonlyArray|Array|Async(Generator|Iterable|IterableIterator))$/.test(first?.symbol?.name ?? '')) {
      return visit(`itemOf(${value}!)`, checker.getTypeArguments(first as ts.TypeReference)[0] as ts.Type)
    }
    for (const property of present.getProperties()) {
      const declaration = property.declarations?.[0]
      if (declaration === undefined || !isPublic(property, declaration) || visited.has(declaration)) continue
      visited.add(declaration)
      visit(`${value}!.${property.name}!`, checker.getTypeOfSymbol(property))
    }
  }

  for (const symbol of checker.getTypeOfSymbol(module).getProperties()) {
    visit(`entry.${symbol.name}`, checker.getTypeOfSymbol(symbol))
  }
  return values
}

function isPublic ({ name }: ts.Symbol, declaration: ts.Declaration): boolean {
  const isInternal = ts.getJSDocTags(declaration).some(({ tagName }) => tagName.text === 'internal')
  const isHidden = (ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier) !== 0
  const isOurs = declaration.getSourceFile().fileName.includes('/quorum-level/dist/')
  return /^[a-z]\w*$/.test(name) && isOurs && !isInternal && !isHidden
}

/** Parses each declaration file once. */
function cachingHost (folder: string): ts.CompilerHost {
  const host = ts.createCompilerHost(options, true)
  const cache = new Map<string, ts.SourceFile | undefined>()
  return {
    ...host,
    getCurrentDirectory: () => folder,
    getSourceFile (file, version) {
      const parse = (): ts.SourceFile | undefined => host.getSourceFile(file, version)
      return file.endsWith('.d.ts') ? cache.getOrInsertComputed(file, parse) : parse()
    }
  }
}
