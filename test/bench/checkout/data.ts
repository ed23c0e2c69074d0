/** The data of the scenarios whose HTTP servers each hold a member: how they are filled and verified. */
import { sum } from '../measure-load.ts'
import type { ReviewTable } from '../processes/shop-pages.ts'
import type { System } from './systems.ts'

/** The memory in which each server caches its data, in bytes. */
export interface CacheSizes {
  /** Our option `cacheBytes`. */
  readCache: number
  /** LevelDB's option `cacheSize`. */
  blockCache: number
  /** PostgreSQL's `shared_buffers`. */
  sharedBuffers: number
}

export interface ShopData {
  /** Absent: the caches hold all data. */
  caches?: CacheSizes
  fill (system: System): Promise<void>
  verify (system: System): Promise<void>
}

/** Each member reads its own replica, while all clients read the same one. */
export function readersOf ({ config, clients }: System): System['clients'] {
  return config.system === 'member' ? clients : clients.slice(0, 1)
}

export function reviewData (tables: readonly ReviewTable[]): ShopData {
  return {
    async fill ({ clients: [first] }) {
      if (tables.includes('reviews')) await first!.call('fillPages')
      else await first!.call('fillSessions')
      if (tables.includes('many_reviews')) await first!.call('fillManyReviews')
    },
    async verify (system) {
      for (const table of tables) {
        const added = sum(await Promise.all(system.clients.map(client => client.call('reviewsAdded', table))))
        for (const reader of readersOf(system)) await reader.call('verifyReviews', table, added)
      }
    }
  }
}

export const catalogData: ShopData = {
  async fill ({ clients }) {
    await clients[0]!.call('fillSessions')
    await clients[0]!.call('fillCatalog')
    await Promise.all(clients.map(client => client.call('loadCursors')))
  },
  async verify (system) {
    for (const reader of readersOf(system)) await reader.call('verifyCatalog')
  }
}
