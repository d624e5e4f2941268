// The pool: every process that gossips, the EDS servers, and the keys.

import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { addressOf, age } from '../lib/words.js'
import { gossipKeys } from './gossip-keys.js'
import { found } from './services.js'
import { table } from './table.js'

// A program that is late is served for as long as it answers.
const late = (m) => m.late ?? m.registered?.late
const order = (m) => (m.quarantine ? 0 : m.role === 'eds' ? 1 : m.liveness === 'alive' ? 3 : 2)

const searchTextOf = (m) => [m.id, m.role, m.service, m.gossip, m.ip_address && addressOf(m), m.liveness, m.state, m.quarantine, m.registered?.by].join('\n')

// withoutEarlierRuns leaves out the EDS servers that a restart at the same address has replaced.
function withoutEarlierRuns(members) {
  const running = new Set(members.filter((m) => m.role === 'eds' && m.liveness === 'alive').map((m) => m.gossip))
  return members.filter((m) => m.role !== 'eds' || m.liveness === 'alive' || !running.has(m.gossip))
}

export function pool(app) {
  app.need('members')
  const [list, search] = found(app, withoutEarlierRuns([...app.state.members.values()]), 'id, service or address', searchTextOf)
  list.sort((a, b) => order(a) - order(b))
  return [
    h('h1', {}, 'Gossip pool'), servers(app), search(),
    table([
      ['Member', (m) => h('code', { title: m.id }, m.id.slice(0, 8))], ['Role', (m) => [m.role || 'unknown', m.service && h('small', { class: 'narrow' }, m.service)]],
      ['State', (m) => (m.quarantine ? h('b', {}, `✕ rejected: ${m.quarantine}`) : m.liveness === 'alive' || late(m) ? [late(m) ? '◐ overdue' : '● alive', m.state].filter(Boolean).join(', ') : `✕ ${m.liveness}`), 'text'],
      ['Since', (m) => age(app.now, m.since), 'number'],
      ['Service', (m) => m.service && h('a', { href: link(['services', m.service]), 'data-row': true }, m.service), 'wide'],
      ['Gossip address', (m) => m.registered ? `${m.ip_address ? addressOf(m) + ', ' : ''}registered by ${m.registered.by}` : m.gossip ?? '', 'wide'],
    ], list, { key: (m) => m.id, label: 'Members', rowClass: (m) => (m.quarantine ? 'bad' : m.liveness === 'alive' || late(m) ? '' : 'out') }),
    h('h2', {}, 'Gossip keys'), gossipKeys(app),
  ]
}

function servers(app) {
  const list = app.state.status?.servers ?? []
  return list.length > 0 && h('ul', { class: 'plain' }, list.map((s) => h('li', { key: s.id }, !s.reached ? '✕ ' : s.agrees ? '✓ ' : '◐ ', 'EDS server ', h('b', {}, s.address), !s.reached ? ' is unreachable' : s.agrees ? ' agrees with this server' : ' sends different endpoints than this server',
    s.clock_offset_ms ? ` (clock offset ${s.clock_offset_ms} ms)` : '')))
}
