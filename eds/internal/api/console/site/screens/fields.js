// The fields of dialogs. Each edits one value of a form, and shows what is wrong with that value.

import { serverTime } from '../lib/api.js'
import { h } from '../lib/dom.js'
import { age } from '../lib/words.js'

/** @typedef {import('../lib/types.js').Content} Content */

/**
 * A Form has the value of each field by its name. All forms have reason, and end: a duration, the value of until, or '' for
 * "until revoked". until is when the override that is being edited expires.
 * @typedef {Record<string, any>} Form
 */

/**
 * @typedef {object} Editor
 * @property {Form} form
 * @property {(name: string, value: unknown) => void} set
 * @property {Record<string, string>} mistakes - the messages to show, by the name of their field
 */

/** @param {Element} node */
const reveal = (node) => queueMicrotask(() => node.scrollIntoView({ block: 'nearest' }))

/**
 * field draws a labelled control.
 * @param {Editor} editor
 * @param {string} name
 * @param {Content} label
 * @param {{ tag?: string } & Record<string, unknown>} [attributes] - tag is input by default
 * @param {...Content} children
 */
export function field({ form, set, mistakes }, name, label, { tag = 'input', ...attributes } = {}, ...children) {
  /** @param {{ target: HTMLInputElement }} event */
  const oninput = ({ target }) => set(name, target.value)
  return h('label', { key: name }, label,
    h(tag, { value: form[name], oninput, 'data-field': name, 'aria-invalid': name in mistakes && 'true', ...attributes }, children),
    name in mistakes && h('span', { class: 'mistake', role: 'alert', ref: reveal }, mistakes[name]))
}

/** @type {(editor: Editor, name: string, label: string, options: string[][]) => object} */
export const select = (editor, name, label, options) =>
  field(editor, name, label, { tag: 'select' }, options.map(([value, text = value]) => h('option', { value }, text)))

/**
 * radios draws choices of which one applies.
 * @param {Editor} editor
 * @param {string} name
 * @param {[value: unknown, title: string, meaning?: string][]} choices
 * @param {string} [legend]
 */
export function radios({ form, set }, name, choices, legend) {
  return h('fieldset', { key: name, class: 'choices' }, legend && h('legend', {}, legend), choices.map(([value, title, meaning]) =>
    h('label', { key: title, title: meaning },
      h('input', { type: 'radio', name, checked: form[name] === value, onchange: () => set(name, value) }),
      ' ', title, meaning && h('small', {}, ' ', meaning))))
}

/** @type {(editor: Editor, name: string, label: string) => object} */
export const checkbox = ({ form, set }, name, label) =>
  h('label', { key: name }, h('input', { type: 'checkbox', checked: Boolean(form[name]), onchange: () => set(name, !form[name]) }), ' ', label)

const durations = [['15m', '15 minutes'], ['1h', '1 hour'], ['4h', '4 hours'], ['1d', '1 day'], ['', 'Until revoked']]

/** @param {Editor} editor */
export function durationField(editor) {
  const { until } = editor.form
  const unchanged = until ? [[until, `${age(Date.now(), until)} (unchanged)`]] : []
  return select(editor, 'end', 'Duration', [...unchanged, ...durations])
}

/**
 * termsOf returns the values with which a form edits an override without changing its expiry and its reason.
 * @param {{ until?: string, reason?: string }} [override]
 */
export const termsOf = ({ until, reason = '' } = {}) => ({ until, end: until ?? '', reason })

/** @param {Form} form */
export const keepsExpiry = ({ end, until = '' }) => end === until

/**
 * termsQuery returns the expiry and the reason for a PUT.
 * @param {Form} form
 */
export const termsQuery = (form) => ({ [keepsExpiry(form) ? 'until' : 'expires_in']: form.end, reason: form.reason })

/**
 * expiresIn returns the expiry for a PATCH, in which a change without a duration is permanent.
 * @param {Form} form
 * @returns {string | null}
 */
export function expiresIn({ end, until }) {
  if (!end || end !== until) return end || null
  return `${Math.max(Math.ceil((Date.parse(until) - serverTime()) / 1000), 1)}s`
}
