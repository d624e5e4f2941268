// The cards of a service's page: what its callers get, its host names, and which version runs where.

import { availabilityOf, describeNoFailures, formatAvailability, kindOfAvailability, leftWaiting } from '../lib/availability.js'
import { h } from '../lib/dom.js'
import { healthOfSite } from '../lib/health.js'
import { link } from '../lib/route.js'
import { tally } from '../lib/state.js'
import { byName, count, figure, percent } from '../lib/words.js'
import { badge, card, figures, withCommas } from './blocks.js'
import { bar } from './services.js'
import { latencyParts, requestFigure } from './traffic.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Callers} Callers */
/** @typedef {import('./blocks.js').Figure} Figure */
/** @typedef {import('./service.js').Host} Host */
/** @typedef {import('./service.js').Service} Service */
/** @typedef {{ host: string, prefix: string, source: string, service?: string, services?: Record<string, number> }} Route */

// A card lists at most this many host names or versions, and a version at most this many machines.
const maxListed = 6

/** @param {number} total */
const andMore = (total) => total > maxListed && ` and ${total - maxListed} more`

/** @param {Service} service */
export function serviceFigures(service) {
  const traffic = service.callers ? callerFigures(service.callers) : attemptFigures(service.load)
  return traffic.length > 0 && figures('Summary', [...traffic, endpointFigure(service)])
}

/** @type {(callers: Callers) => (Figure | false)[]} */
function callerFigures(callers) {
  const { server_errors: errors, p95_ms: p95 = 0, median_ms: median = 0 } = callers
  const availability = availabilityOf(callers) ?? 1
  const waiting = leftWaiting(callers)
  const failures = [errors > 0 && `${count(errors, 'request')} got a 5xx`, waiting > 0 && `${count(waiting, 'request')} got no answer`]
  const [latency, unit] = latencyParts(p95)
  return [
    {
      label: 'Availability',
      value: formatAvailability(availability),
      kind: kindOfAvailability(availability),
      detail: failures.filter(Boolean).join(', ') || describeNoFailures(callers),
    },
    requestFigure(callers),
    p95 > 0 && { label: 'Latency p95', value: latency, unit, detail: `Median ${latencyParts(median).join(' ')}` },
  ]
}

/** @type {(load: Service['load']) => Figure[]} */
function attemptFigures(load) {
  if (!load?.requests_per_second) return []
  const failed = load.failed_per_second / load.requests_per_second
  return [
    { label: 'Requests', value: figure(load.requests_per_second), unit: 'per second', detail: 'Including retries' },
    { label: 'Failed attempts', value: percent(failed), kind: failed >= 0.01 ? 'held' : undefined, detail: 'A retry may have succeeded' },
  ]
}

/** @type {(service: Service) => Figure} */
function endpointFigure(service) {
  const { served, of } = tally(service)
  return { label: 'Endpoints in service', value: served.toLocaleString('en'), unit: `of ${of.toLocaleString('en')}`, chart: bar(service) }
}

/**
 * hostNameCard lists the routes to a service, except for the one that every service has under its own name.
 * @param {App} app
 * @param {Service} service
 */
export function hostNameCard(app, { name, callers }) {
  /** @type {import('../lib/types.js').Answer<{ routes: Route[] }>} */
  const { value } = app.ask('routes')
  /** @param {Route} route */
  const leadsHere = (route) => route.service === name || Object.hasOwn(route.services ?? {}, name)
  const routes = (value?.routes ?? []).filter((route) => route.source !== 'name' && leadsHere(route))
  if (routes.length === 0) return null
  /** @type {import('../lib/types.js').Answer<{ sites: import('../lib/types.js').Site[] }>} */
  const { value: watched } = app.ask('sites')
  const rows = routes.slice(0, maxListed).map(({ host, prefix }) => {
    const site = watched?.sites.find((other) => other.host === host)
    const health = site && healthOfSite(app.state.status, site, new Map([[name, callers]]))
    const href = site ? link(['sites'], { q: host }) : link(['routes'])
    return h('li', { key: host + prefix },
      h('a', { href }, host, prefix !== '/' && prefix),
      health && health.kind !== 'unproven' && badge(health.kind, health.word))
  })
  const more = andMore(routes.length)
  return card('Host names', h('ul', { class: 'facts' }, rows, more && h('li', {}, h('a', { href: link(['routes']) }, more))))
}

/**
 * versionCard says on which machines each version runs. It is left out if no endpoint has a version tag.
 * @param {Service} service
 */
export function versionCard({ hosts }) {
  /** @type {Map<string, Host[]>} */
  const byVersion = new Map()
  for (const host of hosts.filter(({ gone, state }) => !gone && state !== 'left')) {
    const version = host.tags.version ?? ''
    if (!byVersion.has(version)) byVersion.set(version, [])
    byVersion.get(version)?.push(host)
  }
  if (![...byVersion.keys()].some(Boolean)) return null
  const newestFirst = [...byVersion].sort(([a], [b]) => byName(b, a))
  const more = andMore(newestFirst.length)
  return card('Versions', h('ul', { class: 'facts' }, newestFirst.slice(0, maxListed).map(versionRow), more && h('li', {}, more)))
}

/** @param {[string, Host[]]} entry */
function versionRow([version, hosts]) {
  const served = hosts.filter((host) => host.served).length
  const machines = [...new Set(hosts.map((host) => host.tags.machine ?? host.ip_address))].sort(byName)
  const links = machines.slice(0, maxListed).map((machine) => h('a', { href: link(['machines'], { q: machine }) }, machine))
  return h('li', { key: version },
    h('b', {}, version || 'no version'),
    h('span', { class: 'quiet' }, served === hosts.length ? count(served, 'endpoint') : `${served} of ${count(hosts.length, 'endpoint')}`),
    h('p', { class: 'quiet' }, 'on ', withCommas(links), andMore(machines.length)))
}
