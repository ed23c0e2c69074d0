/** The rules of the list. Each runs in the page at once, and again on the server, which decides. */
import type { MutatorContext, Mutators } from 'quorum-level/live'

export interface Todo {
  text: string
  /** Who will do it. */
  owner: string | null
  done: boolean
}

/** The page makes ids and names its user, because a mutator runs more than once. The server trusts none of it. */
interface Args { id: string, text: string, user: string }

export const mutators = {
  async add (tx, { id, text }: Args) {
    if (typeof text !== 'string' || text.trim() === '' || text.length > 100) tx.reject('Write 1 to 100 characters')
    if (await tx.get(id) !== undefined) tx.reject('It exists already')
    tx.put(id, { text, owner: null, done: false })
  },

  async claim (tx, { id, user }: Args, server) {
    const todo: Todo = await tx.get(id) ?? tx.reject('It was removed')
    if (todo.owner !== null) tx.reject(`${todo.owner} was first`)
    tx.put(id, { ...todo, owner: server?.user ?? user })
  },

  async finish (tx, { id, user }: Args, server) {
    const todo: Todo = await tx.get(id) ?? tx.reject('It was removed')
    if (todo.owner !== (server?.user ?? user)) tx.reject('It is not yours')
    tx.put(id, { ...todo, done: true })
  },

  async remove (tx, { id }: Args) {
    const todo: Todo | undefined = await tx.get(id)
    if (todo?.done === false) tx.reject('It is not done yet')
    tx.del(id)
  }
} satisfies Mutators<MutatorContext>
