/** The client of the scenario `costs`. */
import type * as Client from '../../../lib/add-ons/client/index.ts'
import { costMethods } from './costs.ts'
import { addOnOf, clientSecret } from './remote.ts'
import { serve } from './serve.ts'

const { port, library } = JSON.parse(process.argv[2] as string) as { port: number, library?: string }
const { connect } = await import(addOnOf('client', library)) as typeof Client
const client = connect({ peers: [{ host: '127.0.0.1', port }], secret: clientSecret })

serve({ ...costMethods(client, client) })
