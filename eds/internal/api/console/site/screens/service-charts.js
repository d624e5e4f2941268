// The charts of a service's last hour. They show what callers got if Envoys report that, and otherwise the attempts in
// load reports and the endpoints in service.

import { availabilityOf, formatAvailability, kindOfAvailability, leftWaiting } from '../lib/availability.js'
import { h } from '../lib/dom.js'
import { ageOfCounts, fitSpan, titleOfSpan } from '../lib/period.js'
import { figure, percent } from '../lib/words.js'
import { ageOfBar, letterDuration, levels } from './chart.js'
import { timeCharts } from './timechart.js'
import { latencyParts } from './traffic.js'

/** @typedef {import('../lib/types.js').ServiceOverview} ServiceOverview */
/** @typedef {import('./timechart.js').Chart} Chart */
/** @typedef {{ steps: number, seconds: number, gaps: number[] }} Sampling - the steps on the axis, the length of each, and the points without data */

const hour = 3_600_000

/**
 * @param {import('../lib/types.js').App} app
 * @param {import('../lib/types.js').Overview} overview - with one service
 * @param {import('../lib/activity.js').Happening[]} happenings
 */
export function serviceCharts(app, { at, every_s: seconds, services: [service], gaps = [] }, happenings) {
  const to = Date.parse(at)
  const callers = service.callers?.requests.some(Boolean) ? service.callers : undefined
  const ages = callers ? [ageOfCounts(callers.requests, seconds)] : [ageOfCounts(service.done, seconds), ageOfBar(service.bar)]
  const span = fitSpan(ages, hour)
  const sampling = { steps: span / 1000 / seconds, seconds, gaps }
  const charts = callers
    ? callerCharts(callers, sampling)
    : [...attemptCharts(service, sampling), endpointChart(service.bar, sampling)]
  // Problems get no marks, because the charts themselves show them.
  const marks = happenings.filter(({ group, end }) => group !== 'problem' && end >= to - span)
  // The key is not the title, which changes every minute, because the charts would then lose the keyboard's focus.
  return h('section', { key: 'charts', class: 'card' },
    h('h2', {}, titleOfSpan(span)),
    timeCharts(app, { from: to - span, to, steps: sampling.steps, charts, marks }))
}

/**
 * alignToEnd returns one entry for each step. The steps before the first request are undefined, because the EDS server
 * may not have been running then, and so are the gaps.
 * @template T
 * @param {T[]} points - oldest first
 * @param {(point: T) => boolean} hasRequests
 * @param {Sampling} sampling
 * @returns {(T | undefined)[]}
 */
function alignToEnd(points, hasRequests, { steps, gaps }) {
  const known = points.map((point, i) => (gaps.includes(i) ? undefined : point)).slice(points.findIndex(hasRequests)).slice(-steps)
  return [...Array(steps - known.length).fill(undefined), ...known]
}

/** @param {number} perSecond */
const formatRate = (perSecond) => `${figure(perSecond)}/s`

/** @param {number} millis */
const formatLatency = (millis) => latencyParts(millis).join(' ')

/**
 * @param {string} title
 * @param {string} look
 * @param {(number | undefined)[]} counts
 * @param {Sampling} sampling
 * @returns {Chart}
 */
function rateChart(title, look, counts, { seconds }) {
  const values = counts.map((n) => n && n / seconds)
  return {
    title,
    traces: [{ name: title, look, values }],
    format: formatRate,
    describe: (step) => (values[step] === undefined ? undefined : formatRate(values[step])),
  }
}

/** @type {(series: NonNullable<ServiceOverview['callers']>, sampling: Sampling) => Chart[]} */
function callerCharts(series, sampling) {
  const reported = series.requests.map((requests, i) => ({
    requests,
    server_errors: series.server_errors[i],
    unanswered: series.unanswered[i],
    median_ms: series.median_ms[i],
    p95_ms: series.p95_ms[i],
  }))
  const points = alignToEnd(reported, (point) => point.requests > 0, sampling)
  return [
    rateChart('Requests', 'filled', points.map((point) => point?.requests), sampling),
    errorChart(points),
    latencyChart(points),
    availabilityStrip(points),
  ]
}

/** @typedef {(Required<Omit<import('../lib/types.js').Callers, 'partial'>> | undefined)[]} CallerPoints */

/** @type {(points: CallerPoints) => Chart} */
function errorChart(points) {
  const errors = points.map((p) => (p?.requests ? p.server_errors / p.requests : undefined))
  const waiting = points.map((p) => (p?.requests ? leftWaiting(p) / p.requests : undefined))
  return {
    title: 'Errors',
    traces: [
      { name: '5xx', look: 'filled bad', values: errors.map((share) => share && 100 * share) },
      { name: 'no answer', look: 'filled held', values: waiting.map((share) => share && 100 * share) },
    ],
    format: (value) => `${value}%`,
    minLimit: 10,
    describe: (step) => {
      if (errors[step] === undefined) return undefined
      return `${percent(errors[step])} 5xx` + (waiting[step] ? `, ${percent(waiting[step])} no answer` : '')
    },
  }
}

/** @type {(points: CallerPoints) => Chart} */
function latencyChart(points) {
  const p95 = points.map((point) => point?.p95_ms || undefined)
  const median = points.map((point) => point?.median_ms || undefined)
  return {
    title: 'Latency',
    traces: [{ name: 'p95', look: 'strong', values: p95 }, { name: 'median', look: 'filled', values: median }],
    format: formatLatency,
    minLimit: 10,
    describe: (step) => (p95[step] ? `p95 ${formatLatency(p95[step])}, median ${formatLatency(median[step] ?? 0)}` : undefined),
  }
}

/** @type {(points: CallerPoints) => Chart} */
function availabilityStrip(points) {
  const shares = points.map((point) => point && availabilityOf(point))
  return {
    title: 'Availability',
    states: shares.map((share) => (share === undefined ? undefined : kindOfAvailability(share))),
    describe: (step) => (shares[step] === undefined ? undefined : formatAvailability(shares[step])),
  }
}

/** @type {(service: ServiceOverview, sampling: Sampling) => Chart[]} */
function attemptCharts({ done = [], failures = [] }, sampling) {
  if (!done.some(Boolean)) return []
  const reported = done.map((total, i) => ({ total, failed: failures[i] ?? 0 }))
  const points = alignToEnd(reported, (point) => point.total > 0, sampling)
  return [
    rateChart('Requests', 'filled', points.map((point) => point?.total), sampling),
    rateChart('Failed attempts', 'filled bad', points.map((point) => point?.failed), sampling),
  ]
}

/** @type {(bar: string, sampling: Sampling) => Chart} */
function endpointChart(bar, { steps, seconds }) {
  const levelAtStep = Array.from({ length: steps }, (_, step) => {
    const lettersAgo = Math.floor(((steps - 1 - step) * seconds * 1000) / letterDuration)
    return levels.find(({ letter }) => letter === bar[bar.length - 1 - lettersAgo])
  })
  return {
    title: 'Endpoints in service',
    note: 'kept for 30 minutes',
    states: levelAtStep.map((level) => level?.kind),
    describe: (step) => levelAtStep[step]?.text,
  }
}
