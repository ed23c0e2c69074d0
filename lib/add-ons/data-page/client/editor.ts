/** The inputs for a row: one for each field, or one for its JSON. */
import { ExactNumber, stringifyExact } from '../../../base/exact-number.ts'
import { parseExact } from '../../http-api/json-numbers.ts'
import type { DescribedField, TypedField } from '../../http-api/protocol.ts'
import type { Row } from './api.ts'
import type { Content } from './dom.ts'
import { box, button, element, labelled, select } from './dom.ts'
import { textOf } from './view.ts'

export interface Draft {
  readonly row: Row
  /** The inputs that the node must convert to their declared types. `row` holds the page's approximations. */
  readonly typed: TypedField[]
}

export interface Editor {
  readonly content: Content
  /** Throws if an input is wrong. */
  readonly read: () => Draft
}

export interface FieldRules {
  readonly described: readonly DescribedField[]
  readonly isFixed: (name: string) => boolean
}

interface FieldInput {
  readonly content: Content
  /** An undefined value omits the field. */
  readonly read: () => { value: unknown, text?: string }
}

/** How an input is parsed. The node parses `number`, and strings with a `format`, such as times. */
type Syntax = 'text' | 'json' | 'number' | 'format'

/** Null, or undefined for an absent field. */
type Blank = null | undefined

const PLAIN_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?$/

const formatHints: Record<string, string> = {
  'date-time': 'time with its zone, such as 2026-01-31 15:30+01:00',
  date: 'date, such as 2026-01-31',
  uuid: 'UUID',
  email: 'email address'
}

export function fieldEditor (row: Row, { described, isFixed }: FieldRules): Editor {
  const descriptions = new Map(described.map(field => [field.name, field]))
  const inputs = [...new Set([...descriptions.keys(), ...Object.keys(row)])].map(name => {
    const value = Object.hasOwn(row, name) ? row[name] : undefined
    const field = descriptions.get(name)
    const choices = field === undefined || isFixed(name) ? undefined : choicesOf(field)
    const input = choices === undefined
      ? textField(name, value, field, isFixed(name))
      : choiceField(value, field as DescribedField, choices)
    return { name, ...input }
  })
  return {
    content: inputs.map(({ content }) => content),
    read () {
      const fields = inputs.map(({ name, read }) => ({ name, ...read() }))
      // The stored fields keep their order.
      const values = Object.entries({ ...row, ...Object.fromEntries(fields.map(({ name, value }) => [name, value])) })
      return {
        row: Object.fromEntries(values.filter(([, value]) => value !== undefined)),
        typed: fields.flatMap(({ name, text }) => text === undefined ? [] : [{ path: [name], text }])
      }
    }
  }
}

export function jsonEditor (row: Row): Editor {
  const { input, content } = textarea(textOf(row, 2), true)
  return {
    content: labelled('JSON', input, content),
    read () {
      const value = parse(input, 'The row')
      const isObject = typeof value === 'object' && value !== null && !Array.isArray(value)
      if (isObject && !(value instanceof ExactNumber)) return { row: value as Row, typed: [] }
      throw new Error('A row must be a JSON object, in { }.')
    }
  }
}

function choicesOf ({ choices, types = [] }: DescribedField): readonly unknown[] | undefined {
  const isFlag = types.includes('boolean') && types.every(type => type === 'boolean' || type === 'null')
  return choices ?? (isFlag ? [true, false, ...types.includes('null') ? [null] : []] : undefined)
}

/** Builds a dropdown. A stored value outside `choices` is kept until the user picks another. */
function choiceField (value: unknown, { name, required }: DescribedField, choices: readonly unknown[]): FieldInput {
  const values = [...new Set([...required ? [] : [undefined], ...choices, value])]
  const isPlain = new Set(choices.map(String)).size === choices.length && !choices.includes('')
  const labelOf = (each: unknown): string => {
    if (each === undefined) return '(absent)'
    if (!choices.includes(each)) return `${stringifyExact(each)} (not a choice)`
    return isPlain ? String(each) : JSON.stringify(each)
  }
  const input = select(values.map(each => [labelOf(each), labelOf(each)]), labelOf(value))
  return { content: labelled(name, input), read: () => ({ value: values[input.selectedIndex] }) }
}

/**
 * Chooses how a field's input is parsed: by its type in the table's JSON Schema, or else by the stored value, so that
 * strings stay strings. A field with several types is entered as JSON.
 */
function syntaxOf (value: unknown, field: DescribedField | undefined): Syntax {
  const [type, other] = field?.types?.filter(type => type !== 'null') ?? []
  if (type === undefined) return typeof value === 'string' ? 'text' : 'json'
  if (other !== undefined) return 'json'
  if (type === 'string') return field?.format === undefined ? 'text' : 'format'
  return type === 'number' || type === 'integer' ? 'number' : 'json'
}

function textField (name: string, value: unknown, field: DescribedField | undefined, readOnly: boolean): FieldInput {
  const syntax = syntaxOf(value, field)
  const isEmpty = value === undefined || (value === null && syntax !== 'json')
  const text = isEmpty ? '' : syntax === 'json' ? stringifyExact(value, 2) as string : textOf(value)
  const { input, content } = textarea(text, syntax === 'json' || syntax === 'number', readOnly)
  /** The meaning of an empty input, if the row or a button has given it one. The placeholder shows it. */
  let blank: { value: Blank } | undefined
  const clear = (value: Blank): void => {
    blank = { value }
    input.placeholder = value === null ? 'null' : '(absent)'
    input.value = ''
    input.dispatchEvent(new Event('input'))
  }
  if (isEmpty) clear(value as Blank)
  else if (syntax === 'text') input.placeholder = '(empty text)'
  // A textarea normalizes line breaks, so detect edits against its own initial text.
  const shown = input.value
  const read: FieldInput['read'] = () => {
    const edited = input.value
    if (edited === '' && blank !== undefined) return blank
    if (edited === shown) return { value }
    if (syntax === 'text') return { value: text.includes('\r\n') ? edited.replaceAll('\n', '\r\n') : edited }
    if (edited === '' && field !== undefined) return { value: field.types?.includes('null') ? null : undefined }
    if (syntax === 'json') return { value: parse(input, `"${name}"`) }
    return { value: syntax === 'number' && PLAIN_NUMBER.test(edited) ? parseExact(edited) : edited, text: edited }
  }
  const hint = field === undefined ? '' : !readOnly ? hintOf(field, syntax) : field.readOnly ? 'read-only' : ''
  const buttons = field === undefined || readOnly ? [] : clearButtons(field, clear)
  const footer = (hint !== '' || buttons.length > 0) && box('hint', element('small', {}, hint), buttons)
  return { content: labelled(name, input, [content, footer]), read }
}

/** Buttons for null and for absence, where the field allows them. Empty text is a value of its own. */
function clearButtons ({ name, types, required }: DescribedField, clear: (value: Blank) => void): Content[] {
  const clearButton = (text: string, ariaLabel: string, value: Blank): Content =>
    Object.assign(button(text, () => { clear(value) }), { ariaLabel })
  return [
    types?.includes('null') === true && clearButton('Set null', `Set null: ${name}`, null),
    !required && clearButton('Remove', `Remove: ${name}`, undefined)
  ].filter(Boolean)
}

function hintOf ({ types = [], format = '', required }: DescribedField, syntax: Syntax): string {
  const kind = formatHints[format] ?? types.filter(type => type !== 'null').join(' or ').replace('string', 'text')
  return [kind, syntax === 'json' && 'as JSON', !required && 'optional'].filter(Boolean).join(' · ')
}

/** A hidden copy of the text gives the textarea its height, because not every browser has `field-sizing`. */
function textarea (value: string, isJson: boolean, readOnly = false): { input: HTMLTextAreaElement, content: Content } {
  const input = element('textarea', { value, rows: 1, readOnly, spellcheck: false })
  input.autocapitalize = 'off'
  const content = element('div', { className: isJson ? 'growing json' : 'growing' }, input)
  content.dataset.text = input.value
  input.oninput = () => { content.dataset.text = input.value }
  // In a value of one line, Enter submits the form, and Shift+Enter adds a line.
  input.onkeydown = event => {
    const isOneLine = !input.value.includes('\n') && !(isJson && /^[[{]/.test(input.value))
    if (event.key !== 'Enter' || event.shiftKey || event.isComposing || !isOneLine) return
    event.preventDefault()
    input.form?.requestSubmit()
  }
  return { input, content }
}

function parse (input: HTMLTextAreaElement, subject: string): unknown {
  try {
    return parseExact(input.value)
  } catch (error) {
    input.focus()
    throw new Error(`${subject} must be JSON, with numbers as 12.5 and text in "quotes". ${(error as Error).message}`)
  }
}
