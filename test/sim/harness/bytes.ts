/** Like that of `lib/tools/sim/disk.ts`, one character for each byte; quicker for all that is longer than a key. */
export function toText (bytes: Uint8Array): string {
  return asBuffer(bytes).toString('latin1')
}

export function sameBytes (a: Uint8Array, b: Uint8Array): boolean {
  return a === b || (a.length === b.length && asBuffer(a).equals(b))
}

function asBuffer ({ buffer, byteOffset, byteLength }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength)
}
