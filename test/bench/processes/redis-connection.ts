import type { Duplex } from 'node:stream'

/** A write that has not reached all disks by then fails the bench. */
const waitMs = '30000'

/** WAIT makes the primary ask its replicas at once; WAITAOF alone waits for their next report, which comes once a second. */
const waits = encode(['WAIT', '2', waitMs]) + encode(['WAITAOF', '1', '2', waitMs])

/** OK; two replicas have it; it is synced here, and on two replicas. */
const synced = '+OK :2 *2 :1 :2'

/** One request at a time, in RESP 2. Arguments are ASCII, and no reply has a bulk string, so replies are read as lines. */
export class RedisConnection {
  readonly #socket: Duplex
  #received = ''
  #waiting: { lines: number, resolve (reply: string): void, reject (error: Error): void } | null = null

  constructor (socket: Duplex) {
    this.#socket = socket
    socket.setEncoding('latin1')
    socket.on('data', (text: string) => { this.#onData(text) })
    socket.on('error', (error) => { this.#waiting?.reject(error) })
    socket.on('close', () => { this.#waiting?.reject(new Error('Redis has closed the connection')) })
  }

  /** Sends SET or MSET and both waits in one pipeline. Resolves when all three nodes have synced it. */
  async write (command: readonly string[]): Promise<void> {
    const reply = await this.#request(encode(command) + waits, 5)
    // A third replica, as in a replacement, may answer too.
    if (reply.replaceAll(':3', ':2') !== synced) throw new Error(`Redis has not synced a write on three nodes: it answered "${reply}", not "${synced}"`)
  }

  async count (): Promise<number> {
    return Number((await this.#request(encode(['DBSIZE']), 1)).slice(1))
  }

  #request (text: string, lines: number): Promise<string> {
    return new Promise((resolve, reject) => {
      if (this.#socket.destroyed) throw new Error('Redis has closed the connection')
      this.#waiting = { lines, resolve, reject }
      this.#socket.write(text, 'latin1')
    })
  }

  #onData (text: string): void {
    this.#received += text
    if (!this.#received.endsWith('\r\n')) return
    const lines = this.#received.slice(0, -2).split('\r\n')
    const refusal = lines.find((line) => line.startsWith('-'))
    if (refusal !== undefined) {
      this.#socket.destroy(new Error(`Redis answered: ${refusal.slice(1)}`))
    } else if (this.#waiting !== null && lines.length >= this.#waiting.lines) {
      this.#received = ''
      this.#waiting.resolve(lines.join(' '))
    }
  }
}

function encode (command: readonly string[]): string {
  let text = `*${command.length}\r\n`
  for (const argument of command) text += `$${argument.length}\r\n${argument}\r\n`
  return text
}
