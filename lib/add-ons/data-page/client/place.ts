/** Remembers where a list was when one of its keys or rows was opened, so that going back continues there. */

/** The pixels above a search's results that stay in sight: enough for the form's button. */
const RESULTS_MARGIN = 90

/** The address of the view in sight. */
let shown = ''
/** The list from which the key in sight was opened. */
let list: { readonly address: string, readonly top: number, readonly link: string } | undefined

/** `#keys` and `#keys=` are the same view. */
const addressOf = (hash: string): string => String(new URLSearchParams(hash.slice(1)))
const isDetail = (address: string): boolean => new URLSearchParams(address).has('key')

/** Call it just before the view of the current URL replaces the one in sight. */
export function leavePlace (): void {
  const next = addressOf(location.hash)
  if (!isDetail(shown)) list = isDetail(next) ? { address: shown, top: window.scrollY, link: next } : undefined
  shown = next
}

/** Scrolls the new view back to the link that was opened, or else to its start. */
export function returnToPlace (): void {
  const place = list?.address === shown ? list : undefined
  const links = place === undefined ? [] : [...document.querySelectorAll<HTMLAnchorElement>('main a')]
  links.find(({ hash }) => addressOf(hash) === place?.link)?.focus({ preventScroll: true })
  window.scrollTo(0, place?.top ?? startOfView())
}

/** The top of the page, or of a search's results if a tall form leaves little of them in sight, as on a phone. */
function startOfView (): number {
  const results = document.querySelector('.results')
  const top = results === null ? 0 : results.getBoundingClientRect().top + window.scrollY
  return top > window.innerHeight * 0.6 ? top - RESULTS_MARGIN : 0
}
