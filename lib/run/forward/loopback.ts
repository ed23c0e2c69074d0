/** Takes an IP address in its usual short form. */
export function isLoopback (address: string): boolean {
  return /^(::ffff:)?127\.|^::1$/.test(address)
}
