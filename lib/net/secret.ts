import { hkdf } from '@noble/hashes/hkdf.js'
import { sha256 } from '@noble/hashes/sha2.js'
import { toBytes } from '../base/text.ts'
import { proofBytes } from '../wire/auth.ts'
import { ByteWriter } from '../wire/bytes.ts'
import { equalBytes } from './equal-bytes.ts'
import { hmacWith } from './hmac.ts'
import type { Hmac } from './hmac.ts'
import { FrameMac } from './frame-mac.ts'
import type { FrameMacs } from './frame-mac.ts'

export type Role = 'dialler' | 'acceptor'

/** The raw handshake messages, each containing its sender's nonce. */
export interface Transcript {
  auth: Uint8Array
  challenge: Uint8Array
}

/**
 * Marks an entry of the option `secret` as another form of an earlier entry, whose index it holds. Its connections
 * count for that entry. Marked entries come last.
 */
export const FORM_OF = Symbol('form of')
export type SecretBytes = Uint8Array & { readonly [FORM_OF]?: number | undefined }

const keyLabel = toBytes('quorum-level secret')

/**
 * The cluster's shared secret. It is never sent: each side only proves that it has it. See `spec/wire.md`, "Secret".
 */
export class Secret {
  readonly formOf: number | undefined
  readonly #hmac: Hmac

  constructor (secret: SecretBytes) {
    this.formOf = secret[FORM_OF]
    this.#hmac = hmacWith(hkdf(sha256, secret, undefined, keyLabel, 32))
  }

  /** Computes the proof for `role`. Including the role prevents reflecting a proof back to its sender. */
  proof (role: Role, transcript: Transcript): Uint8Array {
    return this.#derive(`${role} proof`, transcript)
  }

  isProof (proof: Uint8Array, role: Role, transcript: Transcript): boolean {
    return proof.length === proofBytes && equalBytes(proof, this.proof(role, transcript))
  }

  /** Derives the connection's frame MACs for the side with `role`. */
  frameMacs (role: Role, transcript: Transcript): FrameMacs {
    const other = role === 'dialler' ? 'acceptor' : 'dialler'
    return {
      sending: new FrameMac(this.#derive(`${role} frames`, transcript)),
      receiving: new FrameMac(this.#derive(`${other} frames`, transcript))
    }
  }

  #derive (label: string, { auth, challenge }: Transcript): Uint8Array {
    const writer = new ByteWriter(256)
    writer.text(label)
    writer.bytes(auth)
    writer.bytes(challenge)
    return this.#hmac(writer.finish())
  }
}
