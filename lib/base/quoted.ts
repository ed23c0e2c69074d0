/** In quotes, for a message: control characters, invisible ones and spaces other than U+0020 become escapes. */
export function quoted (text: string): string {
  return `'${text.replace(/(?! )[\p{Cc}\p{Cf}\p{Z}]/gu, char => {
    const json = JSON.stringify(char).slice(1, -1)
    return json === char ? `\\u{${char.codePointAt(0)?.toString(16)}}` : json
  })}'`
}

/** Like `quoted()`, but strips a URL's credentials, to keep them out of logs. */
export function quotedAddress (text: string): string {
  return quoted(text.replace(/^(\s*[\w+.-]+:\/\/)?.*@/s, '$1'))
}
