/** Tickets in PostgreSQL, through the package `pg`, with prepared statements. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { OpenTickets } from './tickets.ts'
import { ticketIndexes } from './tickets.ts'

const poolSize = 16

/** `installed` is the directory with the `node_modules` of `pg`. */
export function postgresTickets (port: number, installed: string): OpenTickets {
  const { Pool } = createRequire(join(installed, 'package.json'))('pg')
  const pool = new Pool({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres', ssl: false, max: poolSize, idleTimeoutMillis: 0 })
  return async (name, indexes) => {
    await pool.query(`create table ${name} (id text primary key, agent text, status text, "createdAt" float8, mail text, text text)`)
    for (const index of indexes.map(index => ticketIndexes[index])) {
      await pool.query(`create ${'unique' in index ? 'unique' : ''} index on ${name} ("${index.fields.join('", "')}")`)
    }
    const insert = { name: `insert ${name}`, text: `insert into ${name} values ($1, $2, $3, $4, $5, $6)` }
    const page = { name: `page ${name}`, text: `select * from ${name} where agent = $1 and status = $2 order by "createdAt" desc limit $3` }
    return {
      insert: ({ id, agent, status, createdAt, mail, text }) => pool.query({ ...insert, values: [id, agent, status, createdAt, mail, text] }),
      insertAll: tickets => pool.query(`insert into ${name} select * from json_populate_recordset(null::${name}, $1)`, [JSON.stringify(tickets)]),
      page: async (agent, limit) => (await pool.query({ ...page, values: [agent, 'open', limit] })).rows,
      async counts () {
        // The planner gets its statistics now, and not in the middle of a round.
        await pool.query(`vacuum analyze ${name}`)
        return [Number((await pool.query(`select count(*) from ${name}`)).rows[0].count)]
      }
    }
  }
}
