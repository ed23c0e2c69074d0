import { createRequire } from 'node:module'
import { join } from 'node:path'

/** A statement with a name is prepared once on each connection. */
export type Query = (statement: string | { name: string, text: string, values?: unknown[] }, values?: unknown[]) => Promise<{ rows: any[], rowCount: number }>

/** As much of a pool of the package `pg` as the bench uses. */
export interface PostgresPool {
  query: Query
  connect (): Promise<{ query: Query, release (): void }>
}

/**
 * Each connection sends a statement without waiting for the answers to earlier ones.
 * `installed` is the directory with the `node_modules` of `pg`.
 */
export function postgresPool (port: number, installed: string, max: number): PostgresPool {
  const { Pool } = createRequire(join(installed, 'package.json'))('pg')
  return new Pool({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres', ssl: false, max, idleTimeoutMillis: 0, pipeline: true })
}
