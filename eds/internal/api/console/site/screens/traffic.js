// The columns that say what a service's callers get. The Overview and the list of services share them.

import { h } from '../lib/dom.js'
import { failedRequests } from '../lib/health.js'
import { figure, percent } from '../lib/words.js'

/** @typedef {import('../lib/types.js').Callers} Callers */
/**
 * @typedef {object} Traffic
 * @property {number} [perSecond] - absent while the EDS server cannot tell
 * @property {number} failed - the share of requests or of attempts that failed
 * @property {boolean} countsAttempts - the figures come from load reports, which count each retry
 * @property {number} [p95] - in milliseconds
 */
/** @typedef {{ traffic?: Traffic, health: import('../lib/health.js').Health }} Row */

/**
 * trafficOf prefers what callers got to the attempts that load reports count. It returns undefined without requests.
 * @param {import('../lib/types.js').Status | null} status
 * @param {string} service
 * @param {Callers | undefined} callers
 * @param {{ perSecond: number, failed: number, isInGap?: boolean }} attempts
 * @returns {Traffic | undefined}
 */
export function trafficOf(status, service, callers, { perSecond, failed, isInGap }) {
  if (!callers) return perSecond > 0 ? { perSecond: isInGap ? undefined : perSecond, failed, countsAttempts: true } : undefined
  return {
    perSecond: requestRate(callers),
    failed: failedRequests(status, service, callers) / callers.requests,
    countsAttempts: false,
    p95: callers.p95_ms,
  }
}

/**
 * requestRate returns the requests per second in the time for which the EDS server has reports, or undefined if it has none.
 * @param {Callers} callers
 */
function requestRate(callers) {
  const { requests, seconds } = callers.partial ?? { requests: callers.requests, seconds: 60 }
  return seconds > 0 ? requests / seconds : undefined
}

/**
 * @param {Callers} callers
 * @returns {import('./blocks.js').Figure}
 */
export function requestFigure(callers) {
  const rate = requestRate(callers)
  if (rate === undefined) return { label: 'Requests', value: '–', detail: 'Not measured yet' }
  const { requests } = callers.partial ?? callers
  const period = callers.partial ? `${callers.partial.seconds} seconds` : 'minute'
  return { label: 'Requests', value: figure(rate), unit: 'per second', detail: `${requests.toLocaleString('en')} in the last ${period}` }
}

/**
 * latencyParts returns a latency as a number and its unit.
 * @param {number} millis
 */
export const latencyParts = (millis) => (millis < 1000 ? [figure(millis), 'ms'] : [figure(millis / 1000), 's'])

/** A smaller share of errors is not highlighted. */
export const notableShare = 0.01

/**
 * errorShare is like percent, but never rounds some errors down to none.
 * @param {number} share
 */
export const errorShare = (share) => (share > 0 && share < 0.001 ? '<0.1%' : percent(share))

const noFigure = h('span', { class: 'quiet' }, '–')

/**
 * trafficColumns leaves out the columns for which no row has a figure.
 * @param {Row[]} rows
 * @returns {import('../lib/types.js').Column<Row>[]}
 */
export function trafficColumns(rows) {
  if (!rows.some((row) => row.traffic)) return []
  const hasCallers = rows.some(({ traffic }) => traffic && !traffic.countsAttempts)
  /** @type {import('../lib/types.js').Column<Row>[]} */
  const columns = [
    ['Requests/s', ({ traffic }) => (traffic?.perSecond === undefined ? noFigure : figure(traffic.perSecond)), 'wide number'],
    [hasCallers ? 'Errors' : 'Failed attempts', (row) => errorCell(row, hasCallers), 'number'],
  ]
  if (hasCallers) {
    columns.push(['Latency p95', ({ traffic }) => (traffic?.p95 ? latencyParts(traffic.p95).join(' ') : noFigure), 'wide number'])
  }
  return columns
}

/**
 * @param {Row} row
 * @param {boolean} isAboutCallers - what the column's heading promises
 */
function errorCell({ traffic, health }, isAboutCallers) {
  if (!traffic) return noFigure
  if (traffic.failed === 0) return h('span', { class: 'quiet' }, '0%')
  const qualifier = isAboutCallers && traffic.countsAttempts && h('small', {}, ' of attempts')
  const share = errorShare(traffic.failed)
  return [traffic.failed < notableShare ? share : h('b', { class: health.kind }, share), qualifier]
}
