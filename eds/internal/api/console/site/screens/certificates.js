// The automatic certificates, as a column of the table of routes.

import { age, count } from '../lib/words.js'

/**
 * @typedef {object} Certificate
 * @property {string} [expires] Absent until the host has a certificate.
 * @property {string} [next_order] Absent if no Envoy needs the certificate.
 * @property {{have: number, of: number}} envoys
 * @property {string} [last_error]
 */

/** @typedef {{certificate?: Certificate}} Route */

/**
 * Returns the column for the certificates, or no column if no route has or needs one.
 * @param {Route[]} routes
 * @param {number} now
 * @returns {Array<[string, (route: Route) => string, string]>}
 */
export function certificateColumns(routes, now) {
  if (!routes.some((route) => route.certificate)) return []
  return [['Certificate', (route) => (route.certificate ? describe(route.certificate, now) : ''), 'text long']]
}

/**
 * @param {Certificate} certificate
 * @param {number} now
 * @returns {string}
 */
function describe({ expires, next_order: nextOrder, envoys, last_error: lastError }, now) {
  let state = 'none yet'
  if (!nextOrder) {
    state = 'not used'
  } else if (expires && Date.parse(expires) <= now) {
    state = 'expired'
  } else if (expires) {
    state = `valid for ${age(now, expires)}, on ${envoys.have} of ${count(envoys.of, 'Envoy')}`
  }
  return lastError ? `${state}: ${lastError}` : state
}
