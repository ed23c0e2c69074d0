import { routes } from '../../../lib/add-ons/http-api/routes.ts'
import { callNames } from '../../../lib/wire/client-messages.ts'
import { callCases } from './calls.ts'
import { routeCases } from './routes.ts'

/** The routes and the calls of clients that have no small request. */
export function uncovered (): string[] {
  return [
    ...Object.keys(routes).filter(name => !(routeCases as Record<string, readonly unknown[]>)[name]?.length).map(name => `route ${name}`),
    ...callNames.filter(name => !Object.hasOwn(callCases, name)).map(name => `call ${name}`)
  ]
}
