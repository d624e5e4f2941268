import { h } from '../lib/dom.js'
import { choose, link } from '../lib/route.js'
import { rank, tally } from '../lib/state.js'
import { age, byName, conditionOf, count } from '../lib/words.js'
import { table } from './table.js'

// services lists every service, worst first.
export function services(app) {
  const read = app.need('services')
  const all = [...app.state.services.values()]
  const [list, search] = found(app, all, 'service, tag or zone', (s) => [s.name, ...s.hosts.flatMap((host) => Object.entries(host.tags).map(([name, value]) => `${name}=${value}`))].join('\n'))
  list.sort((a, b) => rank(b) - rank(a) || byName(a.name, b.name))
  return [
    h('h1', {}, 'Services'),
    search(),
    read.problem && h('p', { class: 'banner bad' }, read.problem),
    all.length === 0 && app.state.loaded ? h('div', { class: 'empty' }, h('p', {}, 'No service yet. Start an upstream:'), h('pre', {}, 'rollcall upstream -p 8081 --service web'))
      : table(columns(app), list, { key: (s) => s.name, label: 'Services', rowClass: (s) => ['', 'held', 'held', 'bad'][rank(s)] }),
  ]
}

// found returns those of a list whose text has what is searched for, and what draws the field for that, which keeps it in the address.
export function found(app, all, hint, textOf) {
  const { q = '' } = app.route.query
  const list = all.filter((one) => !q || textOf(one).toLowerCase().includes(q.toLowerCase()))
  return [list, (more) => h('div', { class: 'tools' },
    h('input', { type: 'search', placeholder: `Search: ${hint}`, 'aria-label': `Search: ${hint}`, value: q, oninput: (e) => choose(app.route, { q: e.target.value }) }),
    h('span', { class: 'quiet' }, `${list.length} of ${all.length}`), more)]
}

function columns(app) {
  return [
    ['Service', (s) => h('a', { href: link(['services', s.name]), 'data-row': true }, s.name)],
    ['In service', (s) => [bar(s), ` ${tally(s).served} of ${tally(s).of}`]],
    ['What is wrong', (s) => troubleOf(app, s)],
    ['Zones', (s) => [...tally(s).zones].map(([zone, n]) => `${zone || 'no zone'} ${n}`).join(', '), 'wide'],
    ['Tags', (s) => versions(s), 'wide'],
    ['Acknowledged', (s) => acknowledged(app, s), 'wide'],
    ['List', (s) => (s.mode === 'auto' ? '' : s.mode), 'wide'],
    ['Envoys', (s) => s.clients ?? '', 'wide number'],
  ]
}

// versions counts the endpoints in service by the tags that operators add, such as version=2.
function versions(service) {
  const counts = new Map()
  for (const host of service.hosts.filter((one) => one.served)) {
    for (const [name, value] of Object.entries(host.tags)) {
      if (!['az', 'region', 'canary', 'load_balancing_weight'].includes(name)) counts.set(`${name}=${value}`, (counts.get(`${name}=${value}`) ?? 0) + 1)
    }
  }
  return [...counts].slice(0, 4).map(([tag, n]) => `${tag} ${n}`).join(', ')
}

// acknowledged says how many Envoys have the last change of a service.
function acknowledged({ state }, service) {
  const p = state.progress.get(service.name)
  if (p && p.have < p.of) return `◐ ${p.have} of ${p.of}`
  return service.clients ? '✓ all' : ''
}

// bar draws the states of a service's endpoints as parts of a whole.
export function bar(service) {
  const t = tally(service)
  const parts = [['good', t.served - t.held - t.unproven], ['unproven', t.unproven], ['held', t.held], ['out', t.out], ['bad', Math.max(t.missing - t.out, 0)]].filter(([, n]) => n > 0)
  const said = parts.map(([kind, n]) => `${n} ${{ good: 'in service', unproven: 'in service, though nothing checks them', held: 'kept though silent', out: 'taken out by operators, or leaving', bad: 'not in service' }[kind]}`).join(', ')
  return h('span', { class: 'bar', role: 'img', 'aria-label': said || 'no endpoints', title: said }, parts.map(([kind, n]) => h('i', { key: kind, class: kind, style: { 'flex-grow': String(n) } })))
}

// troubleOf says in a few words why a service is not as it should be.
export function troubleOf({ now }, s) {
  const t = tally(s)
  if (s.guard) return `${count(s.guard.held, 'silent endpoint')} kept for ${age(now, s.guard.since)}`
  if (s.last && t.served === 0) {
    const { word, reason } = conditionOf(s.last)
    return `last endpoint ${s.last.host} ${word}${word === 'down' ? ` for ${age(now, s.last.since)}` : ''}: ${reason}`
  }
  if (s.refused) return `${count(s.refused.members, 'member')} refused: ${s.refused.reason}`
  return t.missing > t.out ? `${count(t.missing - t.out, 'endpoint')} not in service` : ''
}
