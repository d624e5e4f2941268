// Dismissing a finding tells the EDS servers that an operator has dealt with something that they cannot observe.

import { request } from '../lib/api.js'
import { h } from '../lib/dom.js'
import { commandOf } from './commands.js'
import { dialog } from './dialog.js'
import { nameField, reasonField } from './plan.js'

/** @typedef {{ kind: string, service?: string, name?: string }} Subject */
/** @typedef {{ state: object, open: (dialog: () => object) => void, close: () => void, draw: () => void, reload: () => void }} App */

/**
 * dismiss opens a dialog that asks for a reason, and then dismisses the finding on all EDS servers.
 * @param {App} app
 * @param {{ text: string, dismiss: Subject }} finding
 */
export function dismiss(app, { text, dismiss: subject }) {
  const form = { reason: '', problem: '', busy: false }
  /** @param {Event} e */
  const submit = async (e) => {
    e.preventDefault()
    form.busy = true
    app.draw()
    try {
      await request('POST', 'dismissals', /** @type {object} */ ({ body: { ...subject, ...(form.reason && { reason: form.reason }) } }))
      app.close()
    } catch (err) {
      form.problem = /** @type {Error} */ (err).message
    }
    form.busy = false
    app.reload()
  }
  const words = ['dismiss', subject.kind, subject.name, ...(subject.service ? ['--service', subject.service] : [])].filter(Boolean)
  app.open(() => dialog(app, 'Dismiss this finding',
    h('form', { onsubmit: submit },
      h('p', { class: 'preview' }, text),
      h('p', {}, 'All EDS servers will stop reporting this and stop waiting for it, so check first that it has been dealt with. It is reported again if it recurs.'),
      reasonField(app, form),
      nameField(app),
      form.problem && h('p', { class: 'banner bad', role: 'alert' }, form.problem),
      h('div', { class: 'buttons' }, h('button', { class: 'primary', disabled: form.busy }, 'Dismiss'))),
    h('details', {}, h('summary', {}, 'Show as a command'), h('pre', {}, commandOf(form, words, false)))))
}
