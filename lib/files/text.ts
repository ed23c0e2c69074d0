// The build bundles the library into this file, so that users who list their ES modules, as for Jest, need not name it.
import { getBOMEncoding, legacyHookDecode } from '@exodus/bytes/encoding-lite.js'

/** The encoding that a file's byte order mark names, if it has one. */
export const markedEncodingOf: (bytes: Uint8Array) => 'utf-8' | 'utf-16le' | 'utf-16be' | null = getBOMEncoding

/** Decodes a user's file by its byte order mark, or else as UTF-8, and drops the mark. PowerShell saves UTF-16. */
export const decodeFile: (bytes: Uint8Array) => string = legacyHookDecode
