/** Which files the quick tier, `npm test`, runs: all but the slow tests. */
import { readFileSync } from 'node:fs'
import { sourceOf } from './engines.ts'
import { exceptions, slowTests } from './slow-tests.ts'

export function isInQuickTier (file: string): boolean {
  return exceptions.includes(nameOf(file)) || !slowTests.some(({ name }) => isNamedBy(file, name))
}

/** Whether the quick tier leaves the file out, or scales it down. */
export function exceedsQuickTier (file: string): boolean {
  return !isInQuickTier(file) || isScaled(file)
}

/** Whether the quick tier runs only a part of the file. */
export function isScaled (file: string): boolean {
  return readFileSync(sourceOf(file), 'utf8').includes("/support/tier.ts'")
}

export function nameOf (file: string): string {
  return file.slice('test/'.length, -'.test.ts'.length)
}

export function groupOf (file: string): string {
  return file.split('/')[1] ?? ''
}

/** Whether `name` is that of the file, or of a folder that holds it. */
export function isNamedBy (file: string, name: string): boolean {
  return `${nameOf(file)}/`.startsWith(`${name}/`)
}
