/** Asks before a link, the Back button or a reload discards an unsaved edit. */
import { confirmed, note } from './dom.ts'

interface Edit {
  /** The address of the form's view. */
  readonly address: string
  readonly isChanged: () => boolean
}

const edits = new WeakMap<HTMLFormElement, Edit>()

/** Protects a form until another view replaces it. */
export function protectEdit (form: HTMLFormElement, isChanged: () => boolean): void {
  edits.set(form, { address: location.hash, isChanged })
}

function unsavedEdit (): Edit | undefined {
  return [...document.forms].map(form => edits.get(form)).find(edit => edit?.isChanged())
}

/** Resolves with true if nothing is unsaved, or the person agrees to lose it. */
export async function mayLeave (): Promise<boolean> {
  if (unsavedEdit() === undefined) return true
  if (!await confirmed('Discard your changes?', 'Discard', note('They have not been saved.'))) return false
  for (const form of document.forms) edits.delete(form)
  return true
}

/** Calls `show` for each change of the URL's fragment that loses no edit without consent. */
export function watchNavigation (show: () => void): void {
  window.addEventListener('beforeunload', event => {
    if (unsavedEdit() !== undefined) event.preventDefault()
  })
  window.addEventListener('hashchange', () => {
    const unsaved = unsavedEdit()
    if (unsaved === undefined) return show()
    // This event cannot be cancelled. So return to the form's address, from which one step back is the new one.
    history.pushState(null, '', unsaved.address)
    void mayLeave().then(isAgreed => { if (isAgreed) history.back() })
  })
}
