/** Builds elements. A string always becomes a text node, so stored text is never parsed as markup. */
export type Content = Node | string | false | readonly Content[]

export function element<Tag extends keyof HTMLElementTagNameMap> (
  tag: Tag, properties: Partial<HTMLElementTagNameMap[Tag]> = {}, ...content: Content[]
): HTMLElementTagNameMap[Tag] {
  const created = document.createElement(tag)
  fill(created, content)
  // The value of a select can only be set once it has its options.
  return Object.assign(created, properties)
}

export function fill (parent: Element, ...content: Content[]): void {
  const flatten = (part: Content): Array<Node | string> =>
    part === false ? [] : typeof part === 'string' || part instanceof Node ? [part] : part.flatMap(flatten)
  parent.replaceChildren(...flatten(content))
}

export function box (className: string, ...content: Content[]): HTMLElement {
  return element('div', { className }, content)
}

export function note (text: string, className = 'soft'): HTMLElement {
  return element('p', { className }, text)
}

export function heading (title: Content, ...buttons: Content[]): HTMLElement {
  return box('heading', element('h1', { tabIndex: -1 }, title), box('buttons', buttons))
}

/** Labels a control. Pass `content` if other elements wrap or accompany the control. */
export function labelled (label: string, control: HTMLElement, content: Content = control): HTMLElement {
  control.ariaLabel = label
  return element('label', {}, element('span', {}, label), content)
}

export function textInput (value?: string | null): HTMLInputElement {
  return element('input', { value: value ?? '', autocapitalize: 'off', spellcheck: false })
}

export function select (options: ReadonlyArray<readonly [string, string]>, value: string): HTMLSelectElement {
  return element('select', { value }, options.map(([value, text]) => element('option', { value }, text)))
}

export function grid (columns: readonly string[], rows: readonly Content[][], className = ''): HTMLElement {
  return box(`grid card ${className}`, element('table', {},
    element('thead', {}, element('tr', {}, columns.map(name => element('th', { scope: 'col' }, name)))),
    element('tbody', {}, rows.map(cells => element('tr', {}, cells.map(cell => element('td', {}, cell)))))))
}

export function button (text: string, action: () => unknown, className = ''): HTMLButtonElement {
  return element('button', { type: 'button', className, onclick: handler(action) }, text)
}

export function form (className: string, action: () => unknown, ...content: Content[]): HTMLFormElement {
  return element('form', { className, onsubmit: handler(action) }, content)
}

export function submit (text: string): HTMLButtonElement {
  return element('button', { className: 'primary' }, text)
}

/** The status area, which shows the last action's result or a running action's progress. */
export const messages = element('div', { id: 'messages', role: 'status' })

/** A click dismisses the message. */
export function showMessage (message: string | Error, color = 'good'): void {
  const onclick = (): void => { showMessage('') }
  fill(messages, message instanceof Error
    ? element('p', { className: 'bad', role: 'alert', onclick }, message.message)
    : message !== '' && element('p', { className: color, onclick }, message))
}

/** Shows what a long action reports, beside a button that aborts its signal. */
export async function withProgress<Result> (
  action: (report: (text: string) => void, signal: AbortSignal) => Promise<Result>
): Promise<Result> {
  const stop = new AbortController()
  const status = element('span')
  const progress = element('p', { className: 'progress' }, status, button('Stop', () => { stop.abort() }))
  const report = (text: string): void => {
    fill(status, text)
    if (!progress.isConnected) fill(messages, progress)
  }
  return await action(report, stop.signal).finally(() => { progress.remove() })
}

/** Wraps an action to show its errors, and to ignore clicks while it runs, such as double clicks. */
function handler (action: () => unknown): (event: Event) => void {
  return event => {
    event.preventDefault()
    const target = event.currentTarget as HTMLElement
    if (target.ariaBusy === 'true') return
    target.ariaBusy = 'true'
    showMessage('')
    Promise.resolve().then(action).catch(showMessage).finally(() => { target.ariaBusy = null })
  }
}

/** Asks in a modal dialog. "Cancel" has the focus, so a repeated Enter confirms nothing. */
export async function confirmed (question: string, verb: string, ...details: Content[]): Promise<boolean> {
  const cancel = (): void => { dialog.close() }
  const dialog = element('dialog', { className: 'card', ariaLabel: question }, element('h2', {}, question), details,
    box('buttons',
      Object.assign(button('Cancel', cancel), { autofocus: true }),
      button(verb, () => { dialog.close(verb) }, verb === 'Delete' ? 'primary danger' : 'primary')))
  document.body.append(dialog)
  dialog.showModal()
  window.addEventListener('hashchange', cancel)
  await new Promise(resolve => { dialog.onclose = resolve })
  window.removeEventListener('hashchange', cancel)
  dialog.remove()
  return dialog.returnValue === verb
}
