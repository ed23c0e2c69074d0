/** The client of the scenarios `costs`, `client-sizes` and `adapters`. */
import type * as Client from '../../../lib/add-ons/client/index.ts'
import { adapterMethods } from './adapters.ts'
import { costMethods } from './costs.ts'
import { footprintMethods } from './footprint.ts'
import { addOnOf, clientSecret } from './remote.ts'
import { serve } from './serve.ts'
import { sizedMethods } from './sized-calls.ts'

const { port, library } = JSON.parse(process.argv[2] as string) as { port: number, library?: string }
const { connect } = await import(addOnOf('client', library)) as typeof Client
const client = connect({ peers: [{ host: '127.0.0.1', port }], secret: clientSecret })

serve({ ...costMethods(client, client), ...adapterMethods(client, library), ...sizedMethods(client), ...footprintMethods() })
