// Availability is the share of callers' requests that succeeded.

/** @typedef {Pick<import('./types.js').Callers, 'requests' | 'server_errors' | 'unanswered'>} Counts */

// Envoy reports a request that is merely in flight as unanswered. Fewer than this are therefore no sign of trouble,
// unless no request was answered at all.
const minUnanswered = { share: 0.1, requests: 3 }

/**
 * leftWaiting returns the number of unanswered requests, or 0 if that many are in flight in a service that works.
 * @param {Counts} counts
 */
export function leftWaiting({ requests, unanswered }) {
  const areMany = unanswered >= minUnanswered.requests && unanswered >= minUnanswered.share * requests
  return areMany || unanswered === requests ? unanswered : 0
}

/**
 * describeNoFailures claims no more than is known if several requests are unanswered, but too few to count as failed.
 * @param {Counts} counts
 */
export function describeNoFailures({ unanswered }) {
  return unanswered < minUnanswered.requests ? 'No request failed' : `No 5xx, but ${unanswered.toLocaleString('en')} not answered yet`
}

/**
 * availabilityOf returns a share from 0 to 1, or undefined if there were no requests.
 * @param {Counts} counts
 */
export function availabilityOf(counts) {
  if (counts.requests === 0) return undefined
  return 1 - (counts.server_errors + leftWaiting(counts)) / counts.requests
}

/**
 * formatAvailability rounds down, so that only a service without any failure shows 100%.
 * @param {number} share
 */
export const formatAvailability = (share) => `${Math.floor(share * 1000 + 1e-6) / 10}%`

/**
 * @param {number} share
 * @returns {import('./types.js').Kind}
 */
export function kindOfAvailability(share) {
  if (share >= 0.99) return 'good'
  return share >= 0.9 ? 'held' : 'bad'
}
