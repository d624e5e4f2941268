// The list of services: what their callers get, which versions run where, and what operators have overridden.

import { h } from '../lib/dom.js'
import { healthOfService, needsAttention, rowClassOf, worstFirst } from '../lib/health.js'
import { choose, link } from '../lib/route.js'
import { tally } from '../lib/state.js'
import { aboutOf, addressOf, age, byName, caveatOf, count, lookOf, overrideOf } from '../lib/words.js'
import { may } from './actions.js'
import { badge, pageHeading, proportions } from './blocks.js'
import { coverageNote } from './coverage.js'
import { firstSteps } from './firststeps.js'
import { found } from './search.js'
import { requireLogin } from './settings.js'
import { table } from './table.js'
import { trafficColumns, trafficOf } from './traffic.js'

export { found }

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Host} Host */
/** @typedef {import('../lib/types.js').Service} Service */
/** @typedef {ReturnType<typeof rowsOf>[number]} Row */

/** @type {{ id: string, title: string, includes: (row: Row) => boolean }[]} */
const filters = [
  { id: '', title: 'All', includes: () => true },
  { id: 'attention', title: 'Need attention', includes: needsAttention },
  { id: 'overridden', title: 'Overridden', includes: (row) => row.overrides.length > 0 },
]

/** @param {App} app */
export function services(app) {
  const { problem } = app.need('services')
  app.need('overrides')
  const rows = rowsOf(app)
  const chosen = filters.find(({ id }) => id === app.route.query.show) ?? filters[0]
  const [matches, searchField] = found(app, rows.filter(chosen.includes), 'service, tag or zone', searchText)
  const filterButtons = filters.map(({ id, title, includes }) =>
    h('button', { 'aria-pressed': String(id === chosen.id), onclick: () => choose(app.route, { show: id }) },
      title, ' ', h('span', { class: 'tally' }, rows.filter(includes).length)))
  const active = app.state.status?.overrides.in_force ?? 0
  return [
    pageHeading('Services', 'What callers got in the last minute, and what runs where. The worst come first.', [
      active > 0 && h('a', { class: 'quiet', href: link(['overrides']) }, count(active, 'override')),
      may(app) && h('button', { onclick: () => requireLogin(app) }, 'Require a login'),
    ]),
    problem && h('p', { class: 'banner bad' }, problem),
    rows.length === 0 && app.state.loaded && firstSteps(app),
    rows.length > 0 && [
      searchField(h('div', { class: 'buttons' }, filterButtons)),
      table(columns(app, rows), matches, { key: (row) => row.name, label: 'Services', rowClass: rowClassOf }),
      rows.some((row) => row.traffic) && coverageNote(app, /** @type {import('../lib/types.js').Overview} */ (app.ask('overview').value)),
    ],
  ]
}

/** @type {WeakMap<Service, ReturnType<typeof collectFacts>>} */
const factsByService = new WeakMap()

/**
 * factsOf visits a service's endpoints only once, because the list is drawn again in every frame while it scrolls.
 * @param {Service} service
 */
function factsOf(service) {
  const facts = factsByService.get(service) ?? collectFacts(service)
  factsByService.set(service, facts)
  return facts
}

/** @param {Service} service */
function collectFacts({ hosts }) {
  return {
    hasVersion: hosts.some((host) => host.tags.version),
    hasPlace: hosts.some(placeOfHost),
    hasCustomTags: hosts.some((host) => customTags(host).length > 0),
    // The drain of a zone or a machine belongs to no service, but the endpoints that it covers refer to it.
    placeDrains: new Map(hosts.flatMap(({ override }) => (override?.selector ? [[override.id, override]] : []))),
  }
}

/** @param {App} app */
function rowsOf({ state }) {
  /** @type {Map<string | undefined, import('../lib/types.js').Override[]>} */
  const overrides = new Map()
  for (const override of state.overrides.values()) {
    // A route belongs to no service. Like GET /overview, list it under each service that it leads to.
    for (const name of override.services ? Object.keys(override.services) : [override.service]) {
      if (!overrides.has(name)) overrides.set(name, [])
      overrides.get(name)?.push(override)
    }
  }
  const rows = [...state.services.values()].map((service) => {
    const { name, callers, load } = service
    const perSecond = load?.requests_per_second ?? 0
    const attempts = { perSecond, failed: load && perSecond > 0 ? load.failed_per_second / perSecond : 0 }
    return {
      name,
      service,
      health: healthOfService(state.status, name, tally(service), callers),
      traffic: trafficOf(state.status, name, callers, attempts),
      overrides: [...(overrides.get(name) ?? []), ...factsOf(service).placeDrains.values()],
    }
  })
  return rows.sort(worstFirst)
}

/** @param {Row} row */
function searchText({ name, service }) {
  const tags = service.hosts.flatMap((host) => Object.entries(host.tags).map(([tag, value]) => `${tag}=${value}`))
  return [name, ...tags].join('\n')
}

/**
 * columns leaves out the columns that would be empty.
 * @param {App} app
 * @param {Row[]} rows
 */
function columns(app, rows) {
  const facts = rows.map((row) => factsOf(row.service))
  /** @type {import('../lib/types.js').Column<Row>[]} */
  const list = [
    ['Service', ({ name }) => h('a', { href: link(['services', name]), 'data-row': true }, name)],
    ['Status', (row) => statusCell(app, row), 'text'],
    ['In service', ({ service }) => [bar(service), ` ${tally(service).served} of ${tally(service).of}`], 'wide'],
    ...trafficColumns(rows),
  ]
  const hasVersions = facts.some(({ hasVersion }) => hasVersion)
  if (hasVersions || facts.some(({ hasPlace }) => hasPlace)) {
    list.push([hasVersions ? 'Versions' : 'Location', ({ service }) => versionList(service), 'wide text'])
  }
  if (facts.some(({ hasCustomTags }) => hasCustomTags)) {
    list.push(['Tags', ({ service }) => tagList(service), 'wide text'])
  }
  if (rows.some((row) => row.overrides.length > 0)) list.push(['Overrides', overrideList, 'wide text'])
  if (rows.some((row) => row.service.clients)) list.push(['Envoys', (row) => subscribers(app, row.service), 'wide number'])
  return list
}

/**
 * @param {App} app
 * @param {Row} row
 */
function statusCell(app, { service, health }) {
  const trouble = troubleOf(app, service)
  return [badge(health.kind, health.word), trouble && h('div', { class: 'detail' }, trouble)]
}

/** @param {Host} host */
const placeOfHost = ({ tags }) => tags.machine || tags.az

/**
 * firstFew lists the first three of some texts, and counts the rest.
 * @param {Iterable<string>} texts
 */
function firstFew(texts) {
  const all = [...new Set(texts)].sort(byName)
  return all.slice(0, 3).join(', ') + (all.length > 3 ? ` +${all.length - 3}` : '')
}

/**
 * versionList says on which machines, or else in which zones, each version is in service.
 * @param {Service} service
 */
function versionList(service) {
  const served = service.hosts.filter((host) => host.served)
  const versions = [...new Set(served.map((host) => host.tags.version ?? ''))].sort(byName)
  return h('ul', { class: 'lines' }, versions.slice(0, 4).map((version) => {
    const hosts = served.filter((host) => (host.tags.version ?? '') === version)
    const places = firstFew(hosts.map(placeOfHost).filter(Boolean))
    const preposition = hosts.some((host) => host.tags.machine) ? 'on' : 'in'
    const endpoints = count(hosts.length, 'endpoint')
    return h('li', { key: version },
      version && [h('span', { class: 'tag', title: `version=${version}` }, version), ' '],
      h('span', { class: 'quiet', title: endpoints }, places ? `${preposition} ${places}` : endpoints))
  }), versions.length > 4 && h('li', { class: 'quiet' }, `and ${versions.length - 4} more`))
}

const builtInTags = ['az', 'region', 'canary', 'load_balancing_weight', 'machine', 'container', 'version']

/** @param {Host} host */
const customTags = (host) => Object.keys(host.tags).filter((tag) => !builtInTags.includes(tag))

/** @param {Service} service */
function tagList({ hosts }) {
  const served = hosts.filter((host) => host.served)
  return firstFew(served.flatMap((host) => customTags(host).map((tag) => `${tag}=${host.tags[tag]}`)))
}

// This equals maxOverrideSummaries, with which GET /overview shortens its lists.
const maxOverrideLines = 3

/** @param {Row} row */
function overrideList({ service, overrides }) {
  const listed = overrides.length > maxOverrideLines ? overrides.slice(0, maxOverrideLines - 1) : overrides
  const lines = listed.map((override) => [describeOverride(service, override), caveatOf(override)].filter(Boolean).join(': '))
  if (listed.length < overrides.length) lines.push(`${overrides.length - listed.length} more`)
  return overrideLines(lines)
}

/** @type {(service: Service, override: import('../lib/types.js').Override) => string} */
function describeOverride({ hosts }, override) {
  if (override.route) return `route ${override.route}`
  if (override.selector) return `${overrideOf(override)} ${aboutOf(override)}`
  const host = hosts.find((other) => other.override?.id === override.id)
  return override.host && host ? `${overrideOf(override)} ${addressOf(host)}` : overrideOf(override)
}

/** @param {string[]} lines */
export const overrideLines = (lines) => h('ul', { class: 'lines count out' }, lines.map((line) => h('li', {}, line)))

/**
 * subscribers counts the Envoys that subscribe to a service, and says if some have yet to acknowledge its last change.
 * @param {App} app
 * @param {Service} service
 */
function subscribers({ state }, service) {
  const progress = state.progress.get(service.name)
  if (!progress || progress.have >= progress.of) return service.clients
  return h('span', { class: 'behind' }, `◐ ${progress.have} of ${progress.of} up to date`)
}

/**
 * bar draws the states of a service's endpoints as parts of a whole.
 * @param {Service} service
 */
export function bar(service) {
  const { served, held, unproven, out, missing } = tally(service)
  return proportions([
    { kind: 'good', size: served - held - unproven, meaning: 'in service' },
    { kind: 'unproven', size: unproven, meaning: 'in service without a health check' },
    { kind: 'held', size: held, meaning: 'unreachable but kept in service' },
    { kind: 'out', size: out, meaning: 'leaving or taken out by operators' },
    { kind: 'bad', size: missing - out, meaning: 'not in service' },
  ])
}

/**
 * troubleOf says in a few words what is wrong with a service's endpoints, or returns ''.
 * @param {{ now: number }} app
 * @param {Service} service
 * @param {boolean} [omitsDown] - leaves out the number of endpoints that are down
 */
export function troubleOf({ now }, service, omitsDown = false) {
  const { guard, last, refused } = service
  const { served, missing, out } = tally(service)
  if (guard) return `The guard has kept ${count(guard.held, 'unreachable endpoint')} in service for ${age(now, guard.since)}`
  if (last && served === 0) {
    const { word, reason } = lookOf(last)
    return `The last endpoint, ${last.host}, has been ${word} for ${age(now, last.since)}: ${reason}`
  }
  if (refused) return `${count(refused.members, 'member')} rejected: ${refused.reason}`
  return missing > out && !omitsDown ? `${count(missing - out, 'endpoint')} down` : ''
}
