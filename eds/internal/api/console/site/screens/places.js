// Planned work on a zone or a machine: what runs there, of all services, and taking it out of service and back.

import { h } from '../lib/dom.js'
import { drainQueries, healthOf, placesOf } from '../lib/machines.js'
import { link } from '../lib/route.js'
import { age, count } from '../lib/words.js'
import { may } from './actions.js'
import { commandOf } from './commands.js'
import { unservedContainers } from './containers.js'
import { plan } from './plan.js'
import { found } from './services.js'
import { table } from './table.js'

const marks = { good: '●', held: '◐', bad: '✕', out: '⊘' }
const flags = { zone: '--zone', machine: '--machine', address: '--member-host' }

let grouped = {} // of the last services

export function places(app) {
  const read = app.need('services')
  app.need('overrides')
  const { services, overrides } = app.state
  const machines = app.ask('machines', 60_000).value?.machines // A fleet without a CA has no such list.
  if (grouped.services !== services || grouped.overrides !== overrides || grouped.machines !== machines) {
    grouped = { services, overrides, machines, list: placesOf(services.values(), overrides.values(), machines ?? []).map((p) => ({ ...p, health: healthOf(p) })) }
  }
  const [list, search] = found(app, grouped.list, 'zone, machine or service', (p) => `${p.key} ${p.address ?? ''} ${[...p.services].join(' ')}`)
  const containers = unservedContainers(app)
  return [
    h('h1', {}, 'Zones and machines'),
    h('p', { class: 'quiet' }, 'Drain a zone or a machine before you work on it. Its endpoints, including any that register later, get no new requests until you undrain it.'),
    search(),
    read.problem && h('p', { class: 'banner bad' }, read.problem),
    table([
      ['Name', (p) => [h('span', { class: 'quiet' }, p.kind, ' '), h('b', {}, p.name)]],
      ...(grouped.list.some((p) => p.address) ? [['Address', (p) => p.address, 'wide']] : []),
      ['In service', ({ health }) => health.of === 0 ? h('span', { class: 'quiet' }, 'no endpoints') : h('span', { class: 'count ' + health.kind }, `${marks[health.kind]} ${health.served} of ${health.of}`)],
      ...(grouped.list.some((p) => p.joined) ? [['Role', (p) => p.joined?.role, 'wide'], ['Certificate', (p) => p.joined?.until && expiry(app.now, p.joined.until), 'wide']] : []),
      ['', (p) => may(app) && actionFor(app, p)],
      ['Drained', ({ overrides: [o] }) => o && `by ${o.actor || 'an operator'}${o.reason ? ` (${o.reason})` : ''}${o.until ? `, expires in ${age(app.now, o.until)}` : ''}`, 'wide text'],
      ['Services', (p) => [[...p.services].slice(0, 8).map((name, i) => [i > 0 && ', ', h('a', { href: link(['services', name]) }, name)]), p.services.size > 8 && ` and ${p.services.size - 8} more`], 'wide text'],
    ], list, { key: (p) => p.key, label: 'Zones and machines', rowClass: (p) => (p.hosts.size + p.overrides.length > 0 ? p.health.kind : '') }),
    containers.length > 0 && [h('h2', {}, 'Containers that are not served'), containers],
  ]
}

function actionFor(app, p) {
  if (p.overrides.length > 0) return h('button', { onclick: () => undrain(app, p) }, 'Undrain')
  if (p.replacedBy) return h('span', { class: 'quiet' }, `replaced by ${p.replacedBy}`)
  return p.hosts.size > 0 && h('button', { onclick: () => drain(app, p) }, 'Drain')
}

/** @type {(now: number, until: string) => string} */
const expiry = (now, until) => (Date.parse(until) > now ? `expires in ${age(now, until)}` : `✕ expired ${age(now, until)} ago`)

const titleOf = (p) => `${p.kind} ${p.name} (${count(p.hosts.size, 'endpoint')})`

const drain = (app, p) => plan(app, {
  title: 'Drain ' + titleOf(p), does: () => 'Drain',
  fields: () => drainQueries(p).length > 1 && h('p', { class: 'banner held' }, `The preview covers only the endpoints at ${p.address}. This machine’s containers that have addresses of their own are drained too.`),
  writes: (form) => drainQueries(p).map((query) => ({ method: 'PATCH', path: 'hosts', query, body: { state: 'drain', expires_in: form.end || null, ...(form.reason && { reason: form.reason }) } })),
  command: (form) => commandOf(form, ['drain', flags[p.kind], p.name]),
  stopsRequests: () => true,
})

const undrain = (app, p) => plan(app, {
  title: 'Undrain ' + titleOf(p), does: () => 'Undrain', ends: () => false,
  writes: () => p.overrides.map((o) => ({ method: 'DELETE', path: 'overrides/' + o.id })),
  command: (form) => commandOf(form, ['undrain', flags[p.kind], p.name], false),
})
