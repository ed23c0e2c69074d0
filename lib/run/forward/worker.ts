/** The thread that forwards, bundled into `forward.cjs`. In the node's thread, a download would delay every write. */
import { parentPort, workerData } from 'node:worker_threads'
import { Forwarder } from './forwarder.ts'
import type { Instruction, Report, Settings } from './messages.ts'

const forwarder = new Forwarder(workerData as Settings, report => { parentPort?.postMessage(report) })

parentPort?.on('message', (instruction: Instruction) => {
  if (instruction === 'listen') void forwarder.listen()
  else if (instruction === 'refuse') forwarder.refuse()
  else if (instruction !== 'close') {
    forwarder.setRoute(instruction.route)
    parentPort?.postMessage({ type: 'routed' } satisfies Report)
  } else {
    forwarder.close()
    setImmediate(() => process.exit())
  }
})
