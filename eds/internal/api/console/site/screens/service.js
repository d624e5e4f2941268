// One service: its endpoints as a dense table, its topology, its history, and what Envoy gets.

import { h } from '../lib/dom.js'
import { choose, link, withQuery } from '../lib/route.js'
import { tally } from '../lib/state.js'
import { addressOf, age, count, figure, loadOf, lookOf, overrideOf, percent, placeOf, shareOf, sinceOf } from '../lib/words.js'
import { act, listActions, may } from './actions.js'
import { assignment } from './assignment.js'
import { availabilityChart, requestChart, seriesOf } from './chart.js'
import { unservedContainers } from './containers.js'
import { lanes } from './history.js'
import { end } from './overrides.js'
import { bar, found, troubleOf } from './services.js'
import { editSettings } from './settings.js'
import { editSplit, rampActions, rampOf } from './split.js'
import { table } from './table.js'
import { topology } from './topology.js'

const tabs = { endpoints: ['Endpoints', endpoints], topology: ['Topology', topology], history: ['History', lanes], assignment: ['Assignment', assignment] }
const order = { bad: 0, held: 1, unproven: 2, out: 3, good: 4 }

export function service(app) {
  const name = app.route.path[1]
  const known = app.state.services.get(name)
  const read = app.need('=' + name, 2000 + (known?.hosts.length ?? 0))
  const s = read.status === 404 ? undefined : known
  if (!s) return read.status === 404 ? unknown(app, name) : h('p', { class: 'empty' }, read.problem ?? 'Loading…')
  const tab = app.route.query.tab ?? 'endpoints'
  const t = tally(s)
  return [
    h('p', { class: 'crumbs' }, h('a', { href: link(['services']) }, 'Services'), ' /'),
    h('div', { class: 'title' }, h('h1', {}, name), bar(s), h('span', {}, `${t.served} of ${t.of} in service`),
      may(app) && h('span', { class: 'buttons' }, listActions(app, s), h('button', { onclick: () => editSplit(app, name) }, 'Split traffic'),
        h('button', { onclick: () => editSettings(app, name) }, 'Settings'))),
    troubleOf(app, s) && h('p', { class: 'banner held' }, troubleOf(app, s)),
    [s.override, s.settings, s.split?.override].filter(Boolean).map((o) => h('p', { key: o.id, class: 'banner out' }, `Override${o.actor ? ` by ${o.actor}` : ''}: ${overrideOf(o)}`,
      o.reason && ` (${o.reason})`, o.until ? `. Expires in ${age(app.now, o.until)}.` : '. No expiry.', ' ', may(app) && h('button', { onclick: () => end(app, o) }, 'Revoke'))),
    unservedContainers(app, name),
    s.split && shares(app, s),
    (app.state.status?.notes ?? []).filter((n) => n.kind === 'leaves_zone' && n.service === name).map((n) => h('p', { key: n.text, class: 'banner out' }, n.text)),
    progress(app, s),
    requests(app, s),
    h('nav', { class: 'tabs', 'aria-label': 'Views of the service' }, Object.entries(tabs).map(([id, [title]]) =>
      h('a', { key: id, href: withQuery(app.route, { tab: id === 'endpoints' ? '' : id }), 'aria-current': id === tab ? 'page' : undefined }, title))),
    (tabs[tab] ?? tabs.endpoints)[1](app, s),
  ]
}

// requests draws the last hour.
function requests(app, s) {
  const { value } = app.ask('overview?' + new URLSearchParams({ service: s.name }), 10_000)
  const now = value?.services[0]
  return now && (now.done?.length > 0 || /[updo]/.test(now.bar)) && h('div', { class: 'columns' },
    now.done?.length > 0 && h('figure', {}, h('figcaption', {}, 'Requests in the last hour', s.load && ` (now ${loadOf(s.load)})`), requestChart(app, 'requests', seriesOf(value, now, 60))),
    h('figure', {}, h('figcaption', {}, 'Endpoints in service in the last 30 minutes'), availabilityChart(app, 'availability', value, now.bar)))
}

// shares shows what each group gets of the requests.
function shares(app, { split, ...s }) {
  const missing = split.dropped > 0 && [['failing because a group has no endpoints', split.dropped]]
  const parts = [...split.groups.map((g) => [`${g.name} (${count(g.served, 'endpoint')})`, g.reached]), ...(missing || [])]
  return h('p', { class: missing ? 'banner held' : 'quiet' }, 'Traffic split: ', parts.map(([name, share]) => `${name}: ${shareOf(share)}`).join(' · '), split.ramp && ` · ${rampOf(split.ramp, app.now)} `, h('span', { class: 'buttons' }, rampActions(app, { split, ...s })))
}

function unknown(app, name) {
  const asked = (app.state.status?.asked_only ?? []).includes(name)
  return h('div', { class: 'empty' }, h('h1', {}, name), unservedContainers(app, name),
    h('p', {}, asked ? 'Envoys subscribe to this service, but no endpoint has registered for it. Check the spelling, or start an endpoint:' : 'This service has no endpoints or overrides. To start an endpoint, run:'),
    h('pre', {}, `rollcall upstream -p 8081 --service ${name}`), h('a', { href: withQuery({ path: ['services', name], query: {} }, { tab: 'history' }) }, 'View its history'))
}

// progress shows how far the Envoys have acknowledged the last change, and who has not.
export function progress(app, s) {
  const p = app.state.progress.get(s.name)
  if (!p || (p.have === p.of && app.now - p.at > 5000)) return null
  const done = p.have === p.of
  return h('div', { class: 'progress', role: 'progressbar', 'aria-valuemin': 0, 'aria-valuemax': p.of, 'aria-valuenow': p.have, 'aria-label': 'Envoys that have acknowledged' },
    h('i', { style: { width: percent(p.of ? p.have / p.of : 1) } }),
    h('span', {}, done ? `✓ ${count(p.of, 'Envoy')} acknowledged the last change` : `${p.have} of ${count(p.of, 'Envoy')} acknowledged the last change. Waiting for: ${(p.behind ?? []).join(', ')}`))
}

function endpoints(app, s) {
  const chosen = new Set((app.route.query.on ?? '').split(',').filter(Boolean))
  const [list, search] = found(app, s.hosts, 'address, state or tag', (host) => JSON.stringify([addressOf(host), host.state, lookOf(host).word, host.tags, host.id]))
  list.sort((a, b) => order[lookOf(a).kind] - order[lookOf(b).kind])
  const marked = list.filter((host) => chosen.has(addressOf(host)))
  const toggle = (address) => {
    if (!chosen.delete(address)) chosen.add(address)
    choose(app.route, { on: [...chosen].join(',') })
  }
  return [
    search(may(app) && marked.length > 0 && h('button', { class: 'primary', onclick: () => act(app, s, marked) }, `Change ${count(marked.length, 'endpoint')}`)),
    s.hosts.length === 0 ? h('div', { class: 'empty' }, 'This service has no endpoints. Start one:', h('pre', {}, `rollcall upstream -p 8081 --service ${s.name}`))
      : table(columns(app, s, chosen, toggle), list, { key: (host) => addressOf(host) + (host.id ?? ''), label: 'Endpoints', rowClass: (host) => lookOf(host).kind }),
  ]
}

function columns(app, s, chosen, toggle) {
  const total = tally(s).weight
  const tags = versionTags(s)
  const all = [
    ['Endpoint', (host) => [h('a', { href: link(['services', s.name, addressOf(host)]), 'data-row': true }, addressOf(host)),
      tags.map((tag) => tagOf(host, tag) && h('small', { class: 'narrow' }, `${tag}=${tagOf(host, tag)}`))]],
    ['State', (host) => [h('span', { class: 'look', 'aria-hidden': 'true' }, lookOf(host).mark), ' ', h('b', {}, lookOf(host).word), h('small', { title: lookOf(host).reason }, ' ', lookOf(host).reason)], 'state'],
    ...tags.map((tag) => [tag[0].toUpperCase() + tag.slice(1), (host) => tagOf(host, tag), 'wide']),
    ...(s.hosts.some(placeOf) ? [['Runs', (host) => placeOf(host).split(/ (?=on )/).map((part) => [h('span', { class: 'phrase' }, part), ' ']), 'wide text']] : []),
    ['Since', (host) => age(app.now, sinceOf(host, s)), 'wide number'],
    ['Share', (host) => (host.served ? percent((host.tags.load_balancing_weight ?? 1) / total) : '–'), 'wide number'],
    ...requestColumns(s),
    ['Weight', (host) => host.tags.load_balancing_weight ?? 1, 'wide number'],
    ...(s.hosts.some((host) => host.tags.az) ? [['Zone', (host) => host.tags.az ?? '', 'wide']] : []),
    ['Acknowledged', (host) => acked(host), 'wide'],
  ]
  if (!may(app)) return all
  return [['', (host) => !host.gone && h('input', { type: 'checkbox', 'aria-label': `Select ${addressOf(host)}`, checked: chosen.has(addressOf(host)), onchange: () => toggle(addressOf(host)) }), 'wide'], ...all,
    ['', (host) => !host.gone && h('button', { onclick: () => act(app, s, [host]) }, 'Change')]]
}

/** tagOf returns a tag's value, or '' if it is absent or false. @param {{ tags: Record<string, unknown> }} host @param {string} tag */
const tagOf = (host, tag) => String(host.tags[tag] || '')

/**
 * versionTags lists the tags that tell a service's releases apart. Each gets a column, or a line under the address on a phone.
 * @param {{ hosts: { tags: Record<string, unknown> }[], split?: { override?: { split: { tag: string } } } }} service
 */
const versionTags = ({ hosts, split }) => [...new Set(['version', 'canary', split?.override?.split.tag])]
  .filter((tag) => tag && tag !== 'az' && hosts.some((host) => tagOf(host, tag)))

// requestColumns are those of the requests, if any are reported.
function requestColumns(s) {
  return s.load ? [['Requests/s', ({ load }) => load && [figure(load.requests_per_second), load.failed_per_second > 0 && h('b', {}, ` ✕ ${percent(load.failed_per_second / load.requests_per_second)} failed attempts`)], 'wide number'],
    ['In flight', ({ load }) => load?.in_flight ?? '', 'wide number']] : []
}

export function acked(host) {
  const { have, of, unconfirmed } = host.acked
  if (unconfirmed > 0) return h('span', { class: 'behind' }, `${have} of ${of}, ${unconfirmed} unreachable`)
  return of === 0 ? '' : have === of ? `✓ ${have} of ${of}` : h('span', { class: 'behind' }, `${have} of ${of}`)
}
