// Dismissing a finding tells the EDS servers that an operator has dealt with something that they cannot observe.

import { get } from '../lib/api.js'
import { h } from '../lib/dom.js'
import { richText } from '../lib/richtext.js'
import { idOf } from '../lib/verdict.js'
import { age } from '../lib/words.js'
import { may } from './actions.js'
import { commandOf } from './commands.js'
import { checkbox } from './fields.js'
import { plan } from './plan.js'
import { table } from './table.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Finding} Finding */
/** @typedef {import('../lib/types.js').Subject} Subject */

/** @param {Subject} subject */
const argumentsOf = ({ kind, name, service }) => [kind, name, ...(service ? ['--service', service] : [])].filter(Boolean)

/**
 * dismiss opens a dialog that dismisses the occurrence of a finding that is on the screen.
 * @param {App} app
 * @param {Finding} finding
 * @param {Subject} subject
 */
export function dismiss(app, finding, subject) {
  const form = { reason: '', lasting: false }
  const reread = async () => {
    /** @type {import('../lib/types.js').Status} */
    const { problems, notes } = (await get('verdict')).value
    const again = [...problems, ...notes].find((other) => idOf(other) === idOf(finding))
    return { facts: again ? [`It has ended and begun again: ${again.text}`] : [] }
  }
  const basis = { tag: `"${finding.etag}"`, value: finding, facts: [finding.text], reread }
  plan(app, {
    title: () => 'Dismiss this finding',
    does: () => 'Dismiss',
    fields: (editor) => [
      h('p', { class: 'preview' }, richText(finding.text)),
      finding.can_last && checkbox(editor, 'lasting', 'This is normal here, so keep it dismissed if it recurs'),
    ],
    expected: () => h('p', {}, 'All EDS servers will stop reporting this and stop waiting for it, so check first that it has been dealt with. ',
      form.lasting ? 'It stays dismissed until you undo that under Overrides.' : 'It is reported again if it recurs.'),
    writes: () => {
      const body = { ...subject, ...(form.reason && { reason: form.reason }), ...(form.lasting && { lasting: true }) }
      return [{ method: 'POST', path: 'dismissals', body, basis, cannotWait: true }]
    },
    success: 'The finding has been dismissed.',
    command: () => commandOf(form, ['dismiss', ...argumentsOf(subject), ...(form.lasting ? ['--lasting'] : [])], false),
  }, form)
}

/** @typedef {Subject & { at: string, actor?: string, reason?: string, etag: string }} Dismissal */

/**
 * lastingDismissals lists the dismissals that hide every occurrence of a finding.
 * @param {App} app
 */
export function lastingDismissals(app) {
  /** @type {import('../lib/types.js').Answer<{ dismissals: Dismissal[] }>} */
  const { value: { dismissals } = { dismissals: [] } } = app.ask('dismissals')
  /** @type {import('../lib/types.js').Column<Dismissal>[]} */
  const columns = [
    ['Finding', idOf, 'text'],
    ['Operator', ({ actor }) => actor, 'text'],
    ['Reason', ({ reason }) => reason, 'text long'],
    ['Age', ({ at }) => age(app.now, at), 'number'],
    ['', (dismissal) => may(app) && h('button', { onclick: () => undoDismissal(app, dismissal) }, 'Undo'), 'action'],
  ]
  return dismissals.length > 0 && h('div', { key: 'dismissals' },
    h('h2', {}, 'Lasting dismissals'),
    table(columns, dismissals, { key: idOf, label: 'Lasting dismissals', stack: true }))
}

/** @param {Dismissal} dismissal */
const factOf = ({ actor, reason }) => `${actor || 'An operator'} has dismissed it` + (reason ? ` (${reason})` : '')

/** @type {(app: App, dismissal: Dismissal) => void} */
function undoDismissal(app, dismissal) {
  const form = { reason: '' }
  const { kind, service, name } = dismissal
  const reread = async () => {
    /** @type {Dismissal[]} */
    const all = (await get('dismissals')).value.dismissals
    return { facts: all.filter((other) => idOf(other) === idOf(dismissal)).map(factOf) }
  }
  const basis = { tag: `"${dismissal.etag}"`, value: dismissal, facts: [factOf(dismissal)], reread }
  plan(app, {
    title: () => `Undo the dismissal of ${idOf(dismissal)}`,
    does: () => 'Undo',
    expected: () => h('p', { class: 'preview' }, `${factOf(dismissal)}. All EDS servers will report this finding again.`),
    writes: () => [{ method: 'DELETE', path: 'dismissals', query: { kind, service, name, reason: form.reason }, basis, cannotWait: true }],
    success: 'The dismissal has been undone.',
    command: () => commandOf(form, ['dismiss', ...argumentsOf(dismissal), '--undo'], false),
  }, form)
}
