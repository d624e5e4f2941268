// The summary cards of the Overview: the fleet's requests, errors, latency and endpoints.

import { describeNoFailures } from '../lib/availability.js'
import { h } from '../lib/dom.js'
import { failedRequests, isHanging } from '../lib/health.js'
import { titleOfSpan } from '../lib/period.js'
import { link } from '../lib/route.js'
import { count, figure } from '../lib/words.js'
import { countFigure, figures, proportions } from './blocks.js'
import { requestChart, requestSpan, seriesOf } from './chart.js'
import { errorShare, latencyParts, notableShare, requestFigure } from './traffic.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Callers} Callers */
/** @typedef {import('../lib/types.js').Overview} Overview */
/** @typedef {import('../lib/types.js').Status} Status */
/** @typedef {import('./blocks.js').Figure} Figure */

/**
 * fleetFigures shows what callers got if Envoys report that, and otherwise the attempts in their load reports. It has no
 * card for a figure that nothing reports.
 * @param {App} app
 * @param {Status} status
 * @param {Overview} fleet
 * @param {import('../lib/types.js').Kind[]} serviceKinds - the state of each service
 */
export function fleetFigures(app, status, fleet, serviceKinds) {
  const traffic = fleet.last_minute ? callerFigures(app, status, fleet, fleet.last_minute) : attemptFigures(app, status, fleet)
  const services = traffic.length === 0 && countFigure('Healthy services', serviceKinds)
  return figures('Summary', [services, ...traffic, endpointFigure(status, fleet)])
}

/**
 * trend draws up to 10 minutes as a bare shape. The card's text has the figures.
 * @param {App} app
 * @param {Overview} fleet
 * @param {{ done: number[], failures: number[] }} counts
 */
function trend(app, fleet, counts) {
  const span = requestSpan(fleet)
  return h('div', { class: 'trend', 'aria-hidden': 'true', title: titleOfSpan(span) },
    requestChart(app, 'trend', seriesOf(fleet, counts, span), { compact: true }))
}

/**
 * sumSeries adds up series that end at the same time.
 * @param {(number[] | undefined)[]} list
 */
function sumSeries(list) {
  const length = Math.max(0, ...list.map((series) => series?.length ?? 0))
  return Array.from({ length }, (_, i) => list.reduce((sum, series) => sum + (series?.at(i - length) ?? 0), 0))
}

/**
 * @param {App} app
 * @param {Status} status
 * @param {Overview} fleet
 * @param {Callers} callers
 * @returns {(Figure | false)[]}
 */
function callerFigures(app, status, fleet, callers) {
  let failed = 0
  for (const { name, last_minute: own } of fleet.services) failed += own ? failedRequests(status, name, own) : 0
  const share = Math.min(failed / callers.requests, 1)
  const done = sumSeries(fleet.services.map((service) => service.callers?.requests))
  const errors = sumSeries(fleet.services.flatMap(({ name, callers: series, last_minute: own }) =>
    [series?.server_errors, isHanging(status, name, own) ? series?.unanswered : undefined]))
  return [
    { ...requestFigure(callers), chart: trend(app, fleet, { done, failures: errors }) },
    {
      label: 'Errors',
      value: errorShare(share),
      kind: kindOfFailures(status, share),
      detail: failed > 0 ? `${count(failed, 'request')} failed` : describeNoFailures(callers),
      chart: trend(app, fleet, { done: errors, failures: errors }),
    },
    latencyFigure(fleet, callers),
  ]
}

/**
 * @param {App} app
 * @param {Status} status
 * @param {Overview} fleet
 * @returns {Figure[]}
 */
function attemptFigures(app, status, fleet) {
  const { per_s: perSecond = 0, failed = 0 } = status.requests ?? {}
  const done = sumSeries(fleet.services.map((service) => service.done))
  const failures = sumSeries(fleet.services.map((service) => service.failures))
  if (perSecond === 0 && done.length === 0) return []
  return [
    {
      label: 'Requests',
      value: figure(perSecond),
      unit: 'per second',
      detail: 'Including retries',
      chart: trend(app, fleet, { done, failures }),
    },
    {
      label: 'Failed attempts',
      value: errorShare(failed),
      kind: kindOfFailures(status, failed),
      detail: 'A retry may have succeeded',
      chart: trend(app, fleet, { done: failures, failures }),
    },
  ]
}

/**
 * @param {Status} status
 * @param {number} share
 * @returns {import('../lib/types.js').Kind | undefined}
 */
function kindOfFailures(status, share) {
  if (share < notableShare) return undefined
  return status.problems.length > 0 ? 'bad' : 'held'
}

/**
 * @param {Overview} fleet
 * @param {Callers} callers
 * @returns {Figure | false}
 */
function latencyFigure(fleet, { p95_ms: p95, median_ms: median = 0 }) {
  if (!p95) return false
  const [value, unit] = latencyParts(p95)
  const slowest = fleet.services
    .map(({ name, last_minute: callers }) => ({ name, millis: callers?.p95_ms ?? 0 }))
    .filter(({ millis }) => millis > 0)
    .sort((a, b) => b.millis - a.millis)
  const ranking = slowest.slice(0, 2).map(({ name, millis }) =>
    h('li', { key: name }, h('a', { href: link(['services', name]) }, name), ' ', latencyParts(millis).join(' ')))
  return {
    label: 'Latency p95',
    value,
    unit,
    detail: `Median ${latencyParts(median).join(' ')}`,
    chart: slowest.length > 1 && h('ol', { class: 'ranking', 'aria-label': 'The slowest services' }, ranking),
  }
}

/**
 * @param {Status} status
 * @param {Overview} fleet
 * @returns {Figure}
 */
function endpointFigure(status, { services }) {
  const served = services.reduce((sum, service) => sum + service.served, 0)
  const total = services.reduce((sum, service) => sum + (service.total ?? service.of), 0)
  const out = services.reduce((sum, service) => sum + (service.out ?? 0), 0)
  const down = total - served - out
  const exceptions = [down > 0 && `${down} down`, out > 0 && `${out} taken out`].filter(Boolean)
  return {
    label: 'Endpoints in service',
    value: served.toLocaleString('en'),
    unit: `of ${total.toLocaleString('en')}`,
    detail: exceptions.join(', ') || `In ${count(services.length, 'service')}`,
    chart: proportions([
      { kind: 'good', size: served, meaning: 'in service' },
      { kind: 'out', size: out, meaning: 'taken out by operators' },
      { kind: status.problems.length > 0 ? 'bad' : 'held', size: down, meaning: 'down' },
    ]),
  }
}
