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
    all.length === 0 && app.state.loaded ? h('div', { class: 'empty' }, h('p', {}, 'No service has registered yet. Start one:'), h('pre', {}, 'rollcall upstream -p 8081 --service web'))
      : table(columns(app), list, { key: (s) => s.name, label: 'Services', rowClass: (s) => ['', 'held', 'held', 'bad'][rank(s)] }),
  ]
}

// found returns those of a list whose text has what is searched for, and what draws the field for that, which keeps it in the address.
export function found(app, all, hint, textOf) {
  const { q = '' } = app.route.query
  const list = all.filter((one) => !q || textOf(one).toLowerCase().includes(q.toLowerCase()))
  return [list, (more) => h('div', { class: 'tools' },
    h('input', { type: 'search', placeholder: `Search by ${hint}`, 'aria-label': `Search by ${hint}`, value: q, oninput: (e) => choose(app.route, { q: e.target.value }) }),
    h('span', { class: 'quiet' }, `Showing ${list.length} of ${all.length}`), more)]
}

function columns(app) {
  const hasZones = [...app.state.services.values()].some((s) => s.hosts.some((host) => host.tags.az))
  return [
    ['Service', (s) => h('a', { href: link(['services', s.name]), 'data-row': true }, s.name)],
    ['In service', (s) => [bar(s), ` ${tally(s).served} of ${tally(s).of}`]],
    ['Problem', (s) => troubleOf(app, s), 'text'],
    ...(hasZones ? [['Endpoints per zone', (s) => phrases([...tally(s).zones].sort(([a], [b]) => byName(a, b)).map(([zone, n]) => `${zone || 'no zone'} (${n})`)), 'wide text']] : []),
    ['Tags', (s) => versions(s), 'wide text'],
    ['Acknowledged', (s) => acknowledged(app, s), 'wide'],
    ...([...app.state.services.values()].some((s) => s.mode !== 'auto') ? [['Manual list', (s) => ({ pin: 'pinned', merge: 'merged' })[s.mode], 'wide']] : []),
    ['Envoys', (s) => s.clients ?? '', 'wide number'],
  ]
}

// versions counts the endpoints in service by the tags that operators add, such as version=2.
function versions(service) {
  const counts = new Map()
  for (const host of service.hosts.filter((one) => one.served)) {
    for (const [name, value] of Object.entries(host.tags)) {
      if (!['az', 'region', 'canary', 'load_balancing_weight', 'machine', 'container'].includes(name)) counts.set(`${name}=${value}`, (counts.get(`${name}=${value}`) ?? 0) + 1)
    }
  }
  return phrases([...counts].sort(([a], [b]) => byName(a, b)).slice(0, 4).map(([tag, n]) => `${tag} (${count(n, 'endpoint')})`))
}

/** phrases separates texts with commas, and lets a line break only between them. @param {string[]} texts */
const phrases = (texts) => texts.map((text, i) => [i > 0 && ', ', h('span', { class: 'phrase' }, text)])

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
  const said = parts.map(([kind, n]) => `${n} ${{ good: 'in service', unproven: 'in service without a health check', held: 'unreachable but kept in service', out: 'leaving or taken out by operators', bad: 'not in service' }[kind]}`).join(', ')
  return h('span', { class: 'bar', role: 'img', 'aria-label': said || 'no endpoints', title: said }, parts.map(([kind, n]) => h('i', { key: kind, class: kind, style: { 'flex-grow': String(n) } })))
}

// troubleOf says in a few words why a service is not as it should be.
export function troubleOf({ now }, s) {
  const t = tally(s)
  if (s.guard) return `The guard has kept ${count(s.guard.held, 'unreachable endpoint')} in service for ${age(now, s.guard.since)}`
  if (s.last && t.served === 0) {
    const { word, reason } = conditionOf(s.last)
    return `The last endpoint, ${s.last.host}, has been ${word} for ${age(now, s.last.since)}: ${reason}`
  }
  if (s.refused) return `${count(s.refused.members, 'member')} rejected: ${s.refused.reason}`
  return t.missing > t.out ? `${count(t.missing - t.out, 'endpoint')} down` : ''
}
