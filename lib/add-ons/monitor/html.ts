/** Trusted markup, which is not escaped. */
export class Html {
  readonly markup: string

  constructor (markup: string) {
    this.markup = markup
  }
}

type Part = Html | string | number | null | readonly Part[]

/** A template tag that escapes every value except `Html`, and omits null. */
export function html (strings: TemplateStringsArray, ...parts: readonly Part[]): Html {
  return new Html(strings.reduce((markup, string, i) => markup + toMarkup(parts[i - 1] ?? null) + string))
}

function toMarkup (part: Part): string {
  if (part instanceof Html) return part.markup
  if (part === null) return ''
  if (typeof part === 'object') return part.map(toMarkup).join('')
  return String(part).replace(/[&<>"']/g, char => `&#${char.charCodeAt(0)};`)
}
