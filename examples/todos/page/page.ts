import { BrowserLevel } from 'browser-level'
import type { Mutation } from 'quorum-level/live/client'
import { collection, copyState, mirror } from 'quorum-level/live/client'
import type { Todo } from '../mutators.ts'
import { mutators } from '../mutators.ts'
import { offlineSwitch } from './offline-switch.ts'

const $ = <T extends HTMLElement>(id: string): T => document.getElementById(id) as T
const user = new URLSearchParams(location.search).get('user') ?? 'ann'

// One database for each user: a mirror of another user would delete the outbox.
const local = new BrowserLevel<string, Todo>(`todos-${user}`, { valueEncoding: 'json' })
const network = offlineSwitch($('offline'), user)
const copy = await mirror(local, `/live/${user}`, { user, mutators, fetch: network.fetch })
const todos = collection<string, Todo>(copy)
const state = copyState(copy)

// A call of sync() ends the pause between two attempts to connect.
network.onBack(() => { copy.sync().catch(showError) })

async function change (name: keyof typeof mutators, id: string, text: string): Promise<void> {
  await copy.mutate(name, { id, text, user })
  $('error').textContent = ''
}

$('add').addEventListener('submit', event => {
  event.preventDefault()
  const input = $<HTMLInputElement>('text')
  // Ids that begin with the time keep the list in order.
  change('add', `${Date.now()}-${crypto.randomUUID()}`, input.value).then(() => { input.value = '' }, showError)
})

function render (): void {
  const { ready, keys, values, error: readError } = todos.getSnapshot()
  const { status, error, pending, rejected } = state.getSnapshot()
  const label = status === 'failed' ? error?.message : status === 'live' ? 'Live' : error === null ? 'Connecting' : 'Offline'
  $('status').textContent = pending.length === 0 ? `${label}` : `${label}, ${pending.length} pending`
  // A copy that is live has an error only if its writes wait.
  if (status === 'live' && error !== null) $('status').append(`: ${error.message}`)
  $('status').className = status
  if (readError !== null) showError(readError)
  $<HTMLInputElement>('text').disabled = !ready
  update($('todos'), keys.map((id, i) => todoRow(id, values[i] as Todo, pending.some(({ args }) => args.id === id))))
  update($('rejected'), rejected.map(rejectionRow))
}

/** Keeps the elements that have not changed. A button that is replaced loses its focus and a click that has begun. */
function update (list: HTMLElement, rows: HTMLElement[]): void {
  const ids = new Set(rows.map(row => row.dataset.id))
  for (const old of list.querySelectorAll('li')) if (!ids.has(old.dataset.id)) old.remove()
  // The rows that remain are in order, so each row is either at its place or new.
  for (const [index, row] of rows.entries()) {
    const old = list.children[index] as HTMLElement | undefined
    if (old !== undefined && old.dataset.id === row.dataset.id) updateRow(old, row)
    else list.insertBefore(row, old ?? null)
  }
}

function updateRow (old: HTMLElement, row: HTMLElement): void {
  if (old.className !== row.className || old.children.length !== row.children.length) return old.replaceWith(row)
  for (const [index, cell] of [...row.children].entries()) {
    const oldCell = old.children[index] as Element
    if (!oldCell.isEqualNode(cell)) oldCell.replaceWith(cell)
  }
}

function todoRow (id: string, { text, owner, done }: Todo, isPending: boolean): HTMLElement {
  const row = element('li', '', done ? 'done' : '')
  row.dataset.id = id
  row.append(element('span', text, 'text'), element('span', isPending ? 'pending' : '', 'pending'), element('span', owner ?? '', 'owner'))
  if (done) row.append(button('Remove', () => change('remove', id, text)))
  else if (owner === null) row.append(button('Claim', () => change('claim', id, text)))
  else if (owner === user) row.append(button('Done', () => change('finish', id, text)))
  return row
}

function rejectionRow ({ id, name, args, reason }: Mutation & { reason: string }): HTMLElement {
  const row = element('li', '')
  row.dataset.id = id
  row.append(element('span', `Could not ${name} “${args.text}”: ${reason}`, 'text'), button('Dismiss', () => copy.dismiss(id)))
  return row
}

function element (tag: string, textContent: string, className = ''): HTMLElement {
  return Object.assign(document.createElement(tag), { textContent, className })
}

function button (label: string, action: () => Promise<void>): HTMLElement {
  return Object.assign(element('button', label), { onclick: () => action().catch(showError) })
}

function showError (error: Error): void {
  $('error').textContent = error.message
}

$('user').textContent = user
todos.subscribe(render)
state.subscribe(render)
render()
await navigator.serviceWorker.register('/service-worker.js')
