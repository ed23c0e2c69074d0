import type { AnyLevel, Replicator } from 'quorum-level'
import { queue } from 'quorum-level/queue'
import type { Queue, Worker } from 'quorum-level/queue'
import { isNameTaken, usersOf } from './users.ts'
import type { Users } from './users.ts'

export interface Report {
  users: number
  visits: number
  /** The node that has written it. */
  by: string
}

const json = { valueEncoding: 'json' }

/** All that the service knows. Each method may be called again if nobody knows whether it was carried out. */
export class Shop {
  readonly replicator: Replicator
  readonly users: Users
  /** The messages of all users, under `USER/ID`. */
  readonly inbox: AnyLevel<string, string>
  readonly counters: AnyLevel<string, number>
  readonly reports: AnyLevel<string, Report>
  readonly #welcomes: Queue<{ user: string, name: string }>

  constructor (replicator: Replicator) {
    const { db } = replicator
    this.replicator = replicator
    this.users = usersOf(replicator)
    this.inbox = db.sublevel<string, string>('inbox', json)
    this.counters = db.sublevel<string, number>('counters', json)
    this.reports = db.sublevel<string, Report>('reports', json)
    this.#welcomes = queue(replicator, 'welcomes')
  }

  /** False: somebody else has this name. The caller makes the id, so whoever asks again is no second user. */
  async signUp (id: string, name: string): Promise<boolean> {
    const { users, counters } = this
    return await this.replicator.transaction(async tx => {
      const user = await users.get(id, { tx })
      if (user !== undefined) return user.name === name
      try {
        await users.insert({ name }, { key: id, tx })
      } catch (error) {
        if (isNameTaken(error)) return false
        throw error
      }
      tx.put('users', (await tx.get('users', { db: counters }) ?? 0) + 1, { db: counters })
      await this.#welcomes.add({ user: id, name }, { tx })
      return true
    })
  }

  /** The id of the user with this name, in any case. */
  async idOf (name: string): Promise<string | undefined> {
    const { keys } = await this.users.find('byName', { eq: [name.toLowerCase()] })
    return keys[0]
  }

  /** Welcomes new users, until the database closes. */
  welcome (): Worker {
    return this.#welcomes.work(async ({ id, payload: { user, name } }) => {
      // Send the e-mail here: at least once. What is returned is written exactly once.
      return tx => tx.put(`${user}/${id}`, `Welcome, ${name}`, { db: this.inbox })
    }, { concurrency: 8 })
  }

  /** How many names begin with each letter. It reads all users. */
  async initials (): Promise<Record<string, number>> {
    const counts: Record<string, number> = {}
    for await (const { name } of this.users.rows.values()) {
      const [initial = ''] = name.toUpperCase()
      counts[initial] = (counts[initial] ?? 0) + 1
    }
    return counts
  }

  /** Counts a visit, once for each id. */
  async visit (id: string): Promise<void> {
    const { counters } = this
    await this.replicator.transaction(async tx => {
      tx.put('visits', (await tx.get('visits', { db: counters }) ?? 0) + 1, { db: counters })
    }, { idempotencyKey: id })
  }

  /** Writes the report of a day, or whatever it is called, if there is none. */
  async report (period: string, by: string): Promise<void> {
    const { counters, reports } = this
    await this.replicator.transaction(async tx => {
      if (await tx.get(period, { db: reports }) !== undefined) return
      const [users = 0, visits = 0] = await tx.getMany(['users', 'visits'], { db: counters })
      tx.put(period, { users, visits, by }, { db: reports })
    })
  }
}
