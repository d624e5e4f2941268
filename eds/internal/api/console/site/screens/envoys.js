// The xDS clients of this server: who they are, and what they have acknowledged.

import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { at, seenBy } from '../lib/servers.js'
import { xdsClients } from '../lib/state.js'
import { age, byName, clientName, count, moment } from '../lib/words.js'
import { found } from './services.js'
import { table } from './table.js'

const behind = (c) => (c.services ?? []).filter((s) => s.behind_since)

export function envoys(app) {
  const { server, line } = seenBy(app)
  const all = clientsOf(app, server)
  const [list, search] = found(app, all, 'name, address or service', (c) => `${clientName(c)} ${c.peer} ${(c.services ?? []).map((s) => s.name).join(' ')}`)
  list.sort((a, b) => Boolean(b.last_nack) - Boolean(a.last_nack) || behind(b).length - behind(a).length || byName(clientName(a), clientName(b)))
  return [
    h('h1', {}, 'Envoys'), line, search(),
    all.length === 0 ? h('div', { class: 'empty' }, h('p', {}, 'No Envoy is connected to this EDS server. Each Envoy connects to one EDS server at a time. To start an Envoy, run:'), h('pre', {}, 'rollcall envoy run'))
      : table(columns(app), list, { key: (c) => `${c.node} ${c.peer} ${c.transport} ${c.connected}`, label: 'Envoys', rowClass: (c) => (c.last_nack ? 'bad' : behind(c).length ? 'held' : '') }),
  ]
}

// clientsOf are the clients of another server, or of this one.
const clientsOf = (app, server) => (server ? xdsClients(app.ask(at(server, 'clients'), 2000).value) : (app.need('clients', 2000), app.state.clients))

const columns = (app) => [
  ['Envoy', (c) => h('a', { href: link(['envoys', c.node], { peer: c.peer, at: app.route.query.at }), 'data-row': true }, clientName(c)), 'text'],
  ['Acknowledged', (c) => (c.last_nack ? `✕ rejected an update ${age(app.now, c.last_nack.at)} ago` : behind(c).length ? `◐ behind on ${behind(c).map((s) => s.name).join(', ')}` : '✓ all')],
  ['Services', (c) => (c.services ?? []).length, 'number'],
  ['Transport', (c) => c.transport, 'wide'], ['Address', (c) => c.peer, 'wide'], ['Connected for', (c) => age(app.now, c.connected), 'wide number'],
]

export function envoy(app) {
  const [, node] = app.route.path
  const { server, line } = seenBy(app)
  const own = clientsOf(app, server).filter((c) => c.node === node && (!app.route.query.peer || c.peer === app.route.query.peer))
  return [
    h('p', { class: 'crumbs' }, h('a', { href: link(['envoys']) }, 'Envoys'), ' /'), h('h1', {}, own.length === 1 ? clientName(own[0]) : node), line,
    own.length === 0 && h('p', { class: 'empty' }, 'This Envoy is not connected to this EDS server. It may be connected to another.'),
    own.map((c) => h('section', { key: c.peer + c.transport + c.connected },
      h('p', {}, `Connected from ${c.machine ? `${c.machine} (${c.peer})` : c.peer} over ${c.transport} since ${moment(c.connected)}`),
      c.certificate_expired && h('p', { class: 'banner held' }, `Its certificate expired ${age(app.now, c.certificate_expired)} ago.`),
      c.last_nack && h('p', { class: 'banner bad' }, `Rejected version ${c.last_nack.version} ${age(app.now, c.last_nack.at)} ago: ${c.last_nack.detail}`),
      table([
        ['Service', (s) => h('a', { href: link(['services', s.name]), 'data-row': true }, s.name)],
        ['State', (s) => (s.denied ? `✕ denied: ${s.denied}` : s.behind_since ? `◐ behind for ${age(app.now, s.behind_since)}` : '✓ acknowledged')],
        ['Acknowledged version', (s) => h('code', {}, s.acked_version), 'wide'], ['Sent version', (s) => h('code', {}, s.sent_version), 'wide'],
      ], c.services ?? [], { key: (s) => s.name, label: count((c.services ?? []).length, 'service') }))),
  ]
}
