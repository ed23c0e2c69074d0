/** Trusted markup, which is not escaped. */
export class Html {
  readonly markup: string

  constructor (markup: string) {
    this.markup = markup
  }
}

type Part = Html | string | number | null | readonly Part[]

/** These characters change the direction of the text around them, so they are shown as escapes. */
const BIDI_CONTROLS = /\p{Bidi_Control}/gu

/** A template tag that escapes every value except `Html`, and omits null. */
export function html (strings: TemplateStringsArray, ...parts: readonly Part[]): Html {
  return new Html(strings.reduce((markup, string, i) => markup + toMarkup(parts[i - 1] ?? null) + string))
}

function toMarkup (part: Part): string {
  if (part instanceof Html) return part.markup
  if (part === null) return ''
  if (typeof part === 'object') return part.map(toMarkup).join('')
  return String(part)
    .replace(BIDI_CONTROLS, char => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)
    .replace(/[&<>"']/g, char => `&#${char.charCodeAt(0)};`)
}
