// The pool: every process that gossips, the EDS servers, and the keys.

import { request } from '../lib/api.js'
import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { age } from '../lib/words.js'
import { may } from './actions.js'
import { found } from './services.js'
import { table } from './table.js'

// A program that is late is served for as long as it answers.
const late = (m) => m.late ?? m.registered?.late
const order = (m) => (m.quarantine ? 0 : m.role === 'eds' ? 1 : m.liveness === 'alive' ? 3 : 2)

export function pool(app) {
  app.need('members')
  const [list, search] = found(app, [...app.state.members.values()], 'id, service or address', JSON.stringify)
  list.sort((a, b) => order(a) - order(b))
  return [
    h('h1', {}, 'Gossip pool'), servers(app), search(),
    table([
      ['Member', (m) => h('code', { title: m.id }, m.id.slice(0, 8))], ['Role', (m) => m.role || 'unknown'],
      ['State', (m) => (m.quarantine ? h('b', {}, `✕ rejected: ${m.quarantine}`) : m.liveness === 'alive' || late(m) ? [late(m) ? '◐ overdue' : '● alive', m.state].filter(Boolean).join(', ') : `✕ ${m.liveness}`), 'text'],
      ['Since', (m) => age(app.now, m.since), 'number'],
      ['Service', (m) => m.service && h('a', { href: link(['services', m.service]), 'data-row': true }, m.service), 'wide'],
      ['Gossip address', (m) => m.registered ? `registered by ${m.registered.by}` : m.gossip ?? '', 'wide'],
    ], list, { key: (m) => m.id, label: 'Members', rowClass: (m) => (m.quarantine ? 'bad' : m.liveness === 'alive' || late(m) ? '' : 'out') }),
    h('h2', {}, 'Gossip keys'), keys(app),
  ]
}

function servers(app) {
  const list = app.state.status?.servers ?? []
  return list.length > 0 && h('ul', { class: 'plain' }, list.map((s) => h('li', { key: s.id }, !s.reached ? '✕ ' : s.agrees ? '✓ ' : '◐ ', 'EDS server ', h('b', {}, s.address), !s.reached ? ' is unreachable' : s.agrees ? ' agrees with this server' : ' sends different endpoints than this server',
    s.clock_offset_ms ? ` (clock offset ${s.clock_offset_ms} ms)` : '')))
}

// keys asks all members, so it does so rarely, and only once a person wants to see them.
function keys(app) {
  if (!app.route.query.keys) return h('a', { href: link(['pool'], { ...app.route.query, keys: 1 }) }, 'Show which members have each key')
  const { value, problem } = app.ask('keys', 60_000)
  if (problem) return h('p', {}, problem)
  if (!value) return h('p', { class: 'quiet' }, 'Querying all members…')
  if (value.keys.length === 0) return h('p', {}, 'Gossip is not encrypted. Create a key with ', h('code', {}, 'rollcall keygen gossip'), '.')
  const change = (method, key) => request(method, 'keys/' + key.fingerprint).then(() => (app.problem = ''), (err) => (app.problem = err.message)).then(() => app.draw())
  return [
    table([
      ['Fingerprint', (k) => h('code', {}, k.fingerprint)], ['Members with the key', (k) => `${k.members} of ${value.members}`], ['Members encrypting with it', (k) => `${k.primary} of ${value.members}`],
      ['', (k) => may(app) && [h('button', { onclick: () => change('PUT', k) }, 'Use'), ' ', h('button', { onclick: () => change('DELETE', k) }, 'Remove')]],
    ], value.keys, { key: (k) => k.fingerprint, label: 'Keys' }),
    value.holders?.length > 0 && h('details', {}, h('summary', {}, 'Keys of each member'), h('ul', { class: 'plain' }, value.holders.map((m) => h('li', { key: m.member }, h('code', {}, m.member), ': ', m.keys.join(', '))))),
    value.silent.length > 0 && h('p', {}, `No response from: ${value.silent.join(', ')}`),
  ]
}
