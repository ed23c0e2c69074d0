/** The thread that forwards, bundled into `forward.cjs`. In the node's thread, a download would delay every write. */
import { parentPort, workerData } from 'node:worker_threads'
import { Forwarder } from './forwarder.ts'
import type { Order, Settings } from './messages.ts'

const forwarder = new Forwarder(workerData as Settings, report => { parentPort?.postMessage(report) })

parentPort?.on('message', (order: Order) => {
  if (order === 'listen') void forwarder.listen()
  else if (order === 'refuse') forwarder.refuse()
  else if (order !== 'close') forwarder.setRoute(order.route)
  else {
    forwarder.close()
    setImmediate(() => process.exit())
  }
})
