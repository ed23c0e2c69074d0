/** Gives a ready-made program a route `/health` whose status a test sets for each host, as a dependency would. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Host } from '../standby/network.ts'
import type { RealProgram } from './real-programs.ts'

const HOOK = `const { Server } = require('node:http')
  const { existsSync, readFileSync } = require('node:fs')
  const { emit } = Server.prototype
  Server.prototype.emit = function (event, request, response) {
    if (event !== 'request' || request.url !== '/health') return emit.apply(this, arguments)
    response.writeHead((existsSync('../health') && Number(readFileSync('../health', 'utf8'))) || 200).end()
    return true
  }`

/** Writes the hook into `folder`. */
export function withHealthRoute (program: RealProgram, folder: string): RealProgram {
  const hook = join(folder, 'health-route.cjs')
  writeFileSync(hook, HOOK)
  return { ...program, start: (port, bind) => ({ command: [process.execPath, '--require', hook, ...program.start(port, bind).command] }) }
}

export function setHealth (hosts: readonly Host[], status: number): void {
  for (const { folder } of hosts) writeFileSync(join(folder, 'health'), String(status))
}
