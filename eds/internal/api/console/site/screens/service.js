// A service's page. It begins with what is wrong or overridden, then lists the endpoints, and ends with what callers got
// next to what has changed.

import { happeningsOf } from '../lib/activity.js'
import { h } from '../lib/dom.js'
import { healthOfService, problemsOfService } from '../lib/health.js'
import { link, withQuery } from '../lib/route.js'
import { tally } from '../lib/state.js'
import { addressOf, age, count, overrideOf, percent, thenOf } from '../lib/words.js'
import { listActions, may } from './actions.js'
import { assignment } from './assignment.js'
import { badge, card, pageHeading, withCommas } from './blocks.js'
import { commandOf } from './commands.js'
import { unservedContainers } from './containers.js'
import { coverageNote } from './coverage.js'
import { problemList } from './findings.js'
import { releaseGuard } from './guard.js'
import { happeningList } from './happenings.js'
import { lanes } from './history.js'
import { revoke } from './overrides.js'
import { serviceCharts } from './service-charts.js'
import { endpointTable } from './service-endpoints.js'
import { hostNameCard, serviceFigures, versionCard } from './service-facts.js'
import { troubleOf } from './services.js'
import { editSettings } from './settings.js'
import { coveredByBanner, splitBanner } from './split-banner.js'
import { editSplit } from './split.js'
import { isVirtualized } from './table.js'
import { topology } from './topology.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Override} Override */

/**
 * @typedef {object} HostDetails
 * @property {string} [id]
 * @property {number} [base_weight] - its own weight, if a split or a warm-up has scaled the one in its tags
 * @property {boolean} [gone] - the service has lost the endpoint, and no longer lists it
 * @property {{ have: number, of: number, unconfirmed?: number }} acked
 * @property {{ requests_per_second: number, failed_per_second: number, in_flight: number }} [load]
 */

/** @typedef {import('./split-banner.js').Split} Split */
/** @typedef {import('../lib/types.js').Host & HostDetails} Host */
/** @typedef {{ hosts: Host[], override?: Override, settings?: Override, split?: Split }} ServiceDetails */
/** @typedef {Omit<import('../lib/types.js').Service, 'hosts'> & ServiceDetails} Service */

const tabs = new Map([
  ['endpoints', { title: 'Endpoints', draw: endpointTable }],
  ['topology', { title: 'Topology', draw: topology }],
  ['history', { title: 'History', draw: lanes }],
  ['assignment', { title: 'Assignment', draw: assignment }],
])

const maxRecentChanges = 3
const maxOverriddenEndpoints = 5

/** @param {App} app */
export function servicePage(app) {
  const name = app.route.path[1]
  const service = /** @type {Service | undefined} */ (app.state.services.get(name))
  const read = app.need('=' + name, 2000 + (service?.hosts.length ?? 0))
  if (read.status === 404) return unknownService(app, name)
  if (!service) return h('p', { class: 'empty' }, read.problem ?? 'Loading…')
  /** @type {import('../lib/types.js').Answer<import('../lib/types.js').Overview>} */
  const { value: overview } = app.ask('overview?' + new URLSearchParams({ service: name }), 5000)
  return [
    h('p', { class: 'crumbs' }, h('a', { href: link(['services']) }, 'Services'), ' /'),
    heading(app, service),
    read.problem && h('p', { key: 'stale', class: 'banner held' }, `These figures may be out of date: ${read.problem}`),
    h('div', { key: 'notices' }, troubles(app, service), overrideBanners(app, service), acknowledgements(app, name)),
    h('div', { key: 'present', class: 'service-present' },
      h('div', { key: 'figures' }, serviceFigures(service), coverageNote(app, overview)),
      h('div', { key: 'tabs' }, tabbedViews(app, service))),
    lastHour(app, service, overview),
  ]
}

/** @type {(app: App, service: Service) => object} */
function heading(app, service) {
  const { name } = service
  const counts = tally(service)
  const health = healthOfService(app.state.status, name, counts, service.callers)
  // Another EDS server may have a guard that this one lacks.
  const isGuarded = service.guard || app.state.status?.problems.some((p) => p.kind === 'guard' && p.service === name)
  const facts = [
    badge(health.kind, health.word), ` ${counts.served} of ${counts.of} in service`,
    service.single_copy && ' · only one copy is served',
    service.call_address && [' · call it at ', h('code', {}, service.call_address)],
  ]
  return pageHeading(name, facts, may(app) && [
    listActions(app, service),
    h('button', { onclick: () => editSplit(app, name) }, 'Split traffic'),
    h('button', { onclick: () => editSettings(app, name) }, 'Settings'),
    isGuarded && h('button', { onclick: () => releaseGuard(app, name) }, 'Release the guard'),
  ])
}

/** @type {(app: App, service: Service) => unknown} */
function troubles(app, service) {
  const { status } = app.state
  const problems = problemsOfService(status, service.name)
  const covered = coveredByBanner(service)
  // The verdict waits before it reports a problem, and leaves out those that an operator has dismissed.
  const trouble = problems.length === 0 && troubleOf(app, service, covered.includes('part'))
  const zoneNotes = (status?.notes ?? []).filter((note) => note.kind === 'leaves_zone' && note.service === service.name)
  return [
    problemList(app, problems.filter((problem) => !covered.includes(problem.kind))),
    trouble && h('p', { class: 'banner held' }, trouble),
    service.missing && h('p', { class: 'banner held' }, `The acknowledgements and the load on this page are partial: ${service.missing.join('; ')}.`),
    unservedContainers(app, service.name),
    zoneNotes.map((note) => h('p', { key: note.text, class: 'banner out' }, note.text)),
  ]
}

/** @type {(app: App, service: Service) => unknown} */
function overrideBanners(app, service) {
  const ofService = [service.override, service.settings]
  return [
    // The automatic pin of a service with a single copy is its normal state.
    ofService.map((override) => override && !override.automatic && overrideBanner(app, override)),
    service.split && splitBanner(app, service, service.split),
    isVirtualized(service.hosts) && overriddenEndpoints(service),
  ]
}

/**
 * overriddenEndpoints lists the overrides that a long table has no room for, because its rows are limited to one line.
 * @param {Service} service
 */
function overriddenEndpoints({ name, hosts }) {
  const overridden = hosts.filter((host) => host.override)
  const entries = overridden.slice(0, maxOverriddenEndpoints).map((host) => [
    h('a', { href: link(['services', name, addressOf(host)]) }, addressOf(host)),
    ` (${[overrideOf(host.override), host.override?.reason].filter(Boolean).join(': ')})`,
  ])
  const more = overridden.length - entries.length
  return overridden.length > 0 && h('p', { key: 'endpoints', class: 'banner out' },
    `Overrides apply to ${count(overridden.length, 'endpoint')}: `, withCommas(entries), more > 0 && ` and ${more} more`)
}

/** @type {(app: App, override: Override) => object} */
function overrideBanner(app, override) {
  const { id, actor, reason, until } = override
  return h('p', { key: id, class: 'banner out' },
    actor ? `Override by ${actor}: ` : 'Override: ',
    overrideOf(override),
    reason && ` (${reason})`,
    until ? `. Expires in ${age(app.now, until)}${thenOf(override)}. ` : '. No expiry. ',
    may(app) && h('button', { onclick: () => revoke(app, id) }, 'Revoke'))
}

/**
 * fleetProgress corrects the events of this EDS server, which cover only its own Envoys, with the counts of the whole fleet.
 * @param {App} app
 * @param {string} name
 */
function fleetProgress({ state }, name) {
  const own = state.progress.get(name)
  const hosts = /** @type {Host[]} */ (state.services.get(name)?.hosts ?? [])
  if (!own || own.have < own.of || !state.status?.servers.length) return own
  const isConfirmed = hosts.every(({ acked }) => acked.have === acked.of && !acked.unconfirmed)
  return isConfirmed ? own : undefined // The table names the endpoints that wait for other Envoys.
}

/**
 * acknowledgements shows how many Envoys have the last change, until a few seconds after all do.
 * @param {App} app
 * @param {string} name
 */
function acknowledgements(app, name) {
  const progress = fleetProgress(app, name)
  if (!progress) return null
  const { have, of, at, behind = [] } = progress
  if (have === of && app.now - at > 5000) return null
  const whose = app.state.status?.servers.length ? ' of this EDS server' : ''
  const text = have === of
    ? `✓ ${count(of, 'Envoy')}${whose} acknowledged the last change`
    : `${have} of ${count(of, 'Envoy')}${whose} acknowledged the last change. Waiting for: ${behind.join(', ')}`
  const range = { 'aria-valuemin': 0, 'aria-valuemax': of, 'aria-valuenow': have }
  return h('div', { class: 'progress', role: 'progressbar', 'aria-label': 'Envoys that have acknowledged', ...range },
    h('i', { style: { width: percent(of > 0 ? have / of : 1) } }),
    h('span', {}, text))
}

/**
 * lastHour puts the charts next to the facts that can explain them.
 * @param {App} app
 * @param {Service} service
 * @param {import('../lib/types.js').Overview} [overview]
 */
function lastHour(app, service, overview) {
  const { name } = service
  /** @type {import('../lib/types.js').Answer<import('../lib/activity.js').Timeline>} */
  const { value: timeline = {} } = app.ask('timeline?' + new URLSearchParams({ service: name }))
  const happenings = happeningsOf(timeline, app.now).filter((happening) => !happening.isAdministrative)
  const cards = [hostNameCard(app, service), versionCard(service), recentChanges(app, name, happenings)]
  return h('div', { key: 'last hour', class: 'service-columns' },
    overview?.services[0] && serviceCharts(app, overview, happenings),
    cards.some(Boolean) && h('div', { key: 'facts', class: 'service-facts' }, cards))
}

/** @type {(app: App, name: string, happenings: import('../lib/activity.js').Happening[]) => unknown} */
function recentChanges(app, name, happenings) {
  // The other services of a rebooted machine are of no interest here.
  const recent = happenings.slice(0, maxRecentChanges).map((happening) => ({ ...happening, affected: undefined }))
  return recent.length > 0 && card('Recent activity',
    happeningList(recent, app.now),
    h('a', { class: 'quiet', href: link(['activity'], { since: '24h', q: name }) }, 'View the whole day'))
}

/** @type {(app: App, service: Service) => unknown} */
function tabbedViews(app, service) {
  const chosen = tabs.has(app.route.query.tab) ? app.route.query.tab : 'endpoints'
  const links = [...tabs].map(([id, { title }]) => {
    const href = withQuery(app.route, { tab: id === 'endpoints' ? '' : id })
    return h('a', { key: id, href, 'aria-current': id === chosen && 'page' }, title)
  })
  return [h('nav', { class: 'tabs', 'aria-label': 'Views of the service' }, links), tabs.get(chosen)?.draw(app, service)]
}

/** @type {(app: App, name: string) => object} */
function unknownService(app, name) {
  const advice = app.state.status?.asked_only?.includes(name)
    ? 'Envoys subscribe to this service, but no endpoint has registered for it. Check the spelling, or start an endpoint:'
    : 'This service has no endpoints or overrides. To start an endpoint, run:'
  return h('div', { class: 'empty' },
    h('h1', {}, name),
    unservedContainers(app, name),
    h('p', {}, advice),
    h('pre', {}, commandOf({}, ['upstream', '-p', 8081, '--service', name])),
    h('a', { href: link(['activity'], { since: '24h', q: name }) }, 'View its activity'))
}
