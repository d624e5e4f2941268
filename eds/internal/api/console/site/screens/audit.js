import { accessChanges } from '../lib/accesslist.js'
import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { aboutOf, actionOf, moment, overrideOf } from '../lib/words.js'
import { since } from './history.js'
import { table } from './table.js'

// audit lists who changed what, the newest first, with what was in force before.
export function audit(app) {
  const span = app.route.query.since ?? '7d'
  const { value, problem } = app.ask(`audit?${new URLSearchParams({ since: span, limit: 500 })}`)
  const list = value?.audit ?? []
  return [
    h('h1', {}, 'Audit log'),
    h('div', { class: 'tools' }, since(app, ['24h', '7d', '90d'], span)),
    problem && h('p', { class: 'banner bad' }, problem),
    value && list.length === 0 ? h('p', { class: 'empty' }, `No operator changed anything in the last ${span}.`)
      : table([
        ['Time', (e) => h('time', { datetime: e.at, title: moment(e.at) }, moment(e.at).slice(0, 19))], ['Action', (e) => h('b', {}, actionOf(e.action))],
        ['Target', (e) => [e.override.service && h('a', { href: link(['services', e.override.service]), 'data-row': true }, e.override.service), e.override.service && ' ', about(e)], 'text'],
        ['Change', change, 'text'], ['Operator', (e) => e.override.actor ?? '', 'text'], ['Reason', (e) => e.override.reason ?? '', 'text long'],
      ], list, { key: (e) => e.id, label: 'Audit', stack: true }),
  ]
}

// about says what an entry is about, beside its service. Confirmed deaths are about the whole of it.
const about = (e) => e.key || (e.action === 'confirmed' ? '' : aboutOf(e.override))

/** @param {{ action: string, override: { forward_auth?: string }, before?: { forward_auth?: string } }} entry */
function change({ action, override, before }) {
  const was = before ? overrideOf(before) : ''
  const now = ['revoked', 'expired'].includes(action) ? '' : overrideOf(override)
  const summary = was && was !== now ? `${was} → ${now || 'no override'}` : now
  return [summary, ...(action === 'changed' ? accessChanges(before?.forward_auth, override.forward_auth) : [])].join('; ')
}
