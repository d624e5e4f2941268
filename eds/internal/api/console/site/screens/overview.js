// Overview: the verdict on the pool, what is wrong by its causes, and a row for each service, the worst first.

import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { causesOf, explained, idOf, isDown, requestsOf, verdictOf } from '../lib/verdict.js'
import { byName, count, figure, percent } from '../lib/words.js'
import { availabilityChart, requestChart, seriesOf } from './chart.js'
import { table } from './table.js'

/** @typedef {{ region?: string, zone: string, served: number, of: number, out?: number, unproven?: number }} Zone */
/** @typedef {{ name: string, served: number, of: number, out?: number, zones: Zone[], per_s?: number, failed?: number, done?: number[], lost?: number[], bar: string, set?: string[] }} Row */

export function overview(app) {
  const { status } = app.state
  const fleet = status ? app.ask('overview', 5000) : {}
  return [
    headline(app.state),
    status && problems(app, causesOf([...status.problems, ...explained(status)])),
    status?.services.known === 0 && h('div', { class: 'empty' }, h('p', {}, 'No service has registered yet. Start one:'), h('pre', {}, 'rollcall upstream -p 8081')),
    fleet.problem && !fleet.value && h('p', { class: 'banner held' }, `Cannot load the services: ${fleet.problem}`),
    fleet.value?.services.length > 0 && rows(app, fleet.value, status),
    status && notes(app, status),
  ]
}

function headline(state) {
  const { kind, mark, text, old } = verdictOf(state)
  const { status } = state
  const facts = status && [
    requestsOf(status).join(', '),
    [h('a', { href: link(['envoys']) }, count(status.clients.connected, 'Envoy')), ', ', h('a', { href: link(['pool']) }, count(status.servers.length + 1, 'EDS server'))],
    status.overrides.in_force > 0 && h('a', { href: link(['overrides']) }, count(status.overrides.in_force, 'override')),
    status.unheard?.length > 0 && `no response from ${status.unheard.map((s) => s.address).join(', ')}`,
  ].filter(Boolean)
  return h('div', { class: 'headline' }, h('h1', { class: kind }, mark, ' ', old ? `Last known: ${text}` : text),
    facts && h('p', { class: 'quiet' }, facts.map((fact, i) => [i > 0 && ' · ', fact])))
}

function problems(app, causes) {
  return causes.length > 0 && h('ul', { class: 'troubles', 'aria-label': 'Problems' }, causes.map((p) => h('li', { key: idOf(p), class: 'trouble' },
    h('p', {}, said(p.text), seenBy(app.state.status, p)),
    h('div', { class: 'buttons' }, actions(app, p)),
    p.follows.length > 0 && h('details', {}, h('summary', {}, count(p.follows.length, 'related finding')),
      h('ul', { class: 'plain' }, p.follows.map((f) => h('li', { key: idOf(f) }, f.text, ' ', look(f), ' ', dismissal(app, f))))))))
}

// said has the first part of a sentence in bold: what is wrong stands there.
function said(text) {
  const [first] = /^.{1,120}?(?=, (?:for|last|and|but|while) |; | since |$)/s.exec(text) ?? /^.*?(?=: |$)/s.exec(text)
  return [h('b', {}, first), text.slice(first.length)]
}

// seenBy says which EDS servers see a problem, if some do not.
function seenBy({ server, servers }, { seen_by: ids = [] }) {
  if (ids.length === 0 || ids.length > servers.length) return null
  return h('small', {}, ` Reported by ${ids.map((id) => [server, ...servers].find((s) => s.id === id)?.address ?? id.slice(0, 8)).join(', ')}.`)
}

// actions are what a person can do about a problem: look first, then change it.
function actions(app, p) {
  const { screens } = app
  const [, then, id] = /^rollcall (guards release|unpin|undo) (.*)/.exec(p.then) ?? []
  const [title, change] = { 'guards release': ['Remove the unreachable endpoints', () => screens.release(app, p.service)], unpin: ['Unpin', () => screens.unpin(app, p.service)], undo: ['Revoke', () => screens.revoke(app, id)] }[then] ?? []
  return [
    look(p),
    change && screens && app.state.status.you.role === 'operator' && h('button', { onclick: change }, title),
    dismissal(app, p),
    p.command && h('code', {}, p.command), p.then && [p.command && ' then ', h('code', {}, p.then)],
  ]
}

/** dismissal returns the button that dismisses a finding, if the finding and the operator's role allow that. @param {{ dismiss?: object }} finding */
const dismissal = (app, finding) => finding.dismiss && app.screens && app.state.status.you.role === 'operator' &&
  h('button', { onclick: () => app.screens.dismiss(app, finding) }, 'Dismiss')

const places = { flags: 'pool', zone: 'places', machine: 'places', drain: 'overrides', silent: 'pool', disagrees: 'pool', clock: 'pool', refused: 'pool', conflict: 'routes', behind: 'envoys', refusing: 'envoys', denied: 'envoys' }

// look leads to where a problem can be seen.
function look({ kind, service, name }) {
  const at = places[kind] ? link([places[kind]], { q: places[kind] === 'places' ? name.split('/').pop() : '' })
    : service && link(/:\d+$/.test(name) ? ['services', service, name] : ['services', service])
  return at && h('a', { class: 'button', href: at }, 'View')
}

const elsewhere = ['ends_soon', 'without_end'] // among the overrides

// notes are worth knowing, and need no action.
function notes(app, status) {
  const asked = status.asked_only
  const told = explained(status)
  const list = status.notes.filter((n) => !elsewhere.includes(n.kind) && !told.includes(n))
  return (asked.length > 0 || list.length > 0) && h('details', { class: 'notes', open: list.length + asked.length < 4 || list.some((n) => isDown(n) || n.kind === 'container') }, h('summary', {}, count(list.length + (asked.length > 0 ? 1 : 0), 'note')), h('ul', { class: 'plain' },
    list.map((n) => h('li', { key: idOf(n) + n.text }, n.text, ' ', look(n), ' ', dismissal(app, n))),
    asked.length > 0 && h('li', { key: 'asked' }, `Envoys subscribe to ${count(asked.length, 'service')} with no known endpoints: ${asked.slice(0, 5).join(', ')}${asked.length > 5 ? ' …' : ''}. Check the spelling, or start the service.`)))
}

// kindOf says how a part of a service is to look. Nothing is red while the verdict has no problem.
function kindOf({ served, of, out = 0, unproven = 0 }, trouble) {
  if (of === 0) return 'none'
  if (served + out >= of) return served === 0 || out > 0 ? 'out' : unproven >= served ? 'unproven' : 'good'
  return served === 0 && trouble ? 'bad' : 'held'
}

const placeOf = ({ region, zone }) => [region, zone].filter(Boolean).join('/') || 'no zone'

const order = { bad: 0, held: 1, out: 2 }
let sorted = {} // of the last answer

/** @param {{ services: Row[] }} fleet */
function rows(app, fleet, status) {
  const trouble = status?.problems.length > 0
  if (sorted.fleet !== fleet || sorted.trouble !== trouble) {
    const failing = (s) => -Math.round(20 * (s.failed ?? 0)) // in steps: rows that change places all the time cannot be clicked
    const rank = (s) => order[kindOf(s, trouble)] ?? 3
    const list = fleet.services.toSorted((a, b) => (rank(b) === 0) - (rank(a) === 0) || failing(a) - failing(b) || rank(a) - rank(b) || byName(a.name, b.name))
    sorted = { fleet, trouble, list, zones: [...new Set(list.flatMap((s) => s.zones.map(placeOf)))].sort(byName) }
  }
  const cell = (z) => z && h('span', { key: placeOf(z), class: 'cell ' + kindOf(z, trouble), title: `${placeOf(z)}: ${z.served} of ${z.of} in service${z.out ? `, ${z.out} taken out of service by operators` : ''}` }, `${z.served}/${z.of}`)
  const short = (place) => (sorted.zones.filter((other) => other.endsWith('/' + place.split('/').pop())).length > 1 ? place : place.split('/').pop())
  const zones = sorted.zones.length <= 6
    ? sorted.zones.map((place) => [short(place), (s) => cell(s.zones.find((z) => placeOf(z) === place)), 'wide zone'])
    : [['Zones', (s) => s.zones.map(cell), 'wide']]
  return table([
    ['Service', (s) => h('a', { href: link(['services', s.name]), 'data-row': true }, s.name)],
    ['In service', (s) => h('span', { class: 'count ' + kindOf(s, trouble) }, `${s.served} of ${s.of}`, s.out > 0 && h('small', {}, ` ⊘ ${s.out} out`))],
    ...(sorted.zones.some((place) => place !== placeOf({})) ? zones : []),
    ...(sorted.list.some((s) => s.done) ? [
      ['Requests (last 10 min)', (s) => requestChart(app, 'requests ' + s.name, seriesOf(fleet, s, 10), { compact: true }), 'wide'],
      ['Requests/s', (s) => (s.per_s ? figure(s.per_s) : ''), 'number'],
      ['Failed attempts', (s) => (s.failed > 0 ? h('b', { class: s.failed >= 0.1 && trouble ? 'bad' : '' }, percent(s.failed)) : s.per_s ? '0%' : ''), 'number'],
    ] : []),
    ['Availability (last 30 min)', (s) => availabilityChart(app, 'availability ' + s.name, fleet, s.bar, { compact: true }), 'wide'],
    ['Overrides', (s) => s.set?.join(', '), 'wide text'],
  ], sorted.list, { key: (s) => s.name, label: 'Services' })
}
