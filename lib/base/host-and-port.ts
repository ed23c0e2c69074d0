/** An address as text, as in a URL: an IPv6 address is in brackets. */
export function hostAndPort ({ host, port }: { readonly host: string, readonly port: number }): string {
  return `${/^[^[].*:/.test(host) ? `[${host}]` : host}:${port}`
}
