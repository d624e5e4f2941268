// The one place from which the console changes anything.

import { pathWith, request } from './api.js'
import { agreed, safeguardsFor } from './change.js'

/** @typedef {import('../screens/effects.js').Outcome} Outcome */
/** @typedef {import('../screens/effects.js').Preview} Preview */

/**
 * @typedef {object} Write
 * @property {string} method
 * @property {string} path
 * @property {import('./basis.js').Basis} basis - the EDS server refuses the write if this has changed
 * @property {Record<string, unknown>} [query]
 * @property {Record<string, unknown>} [body]
 * @property {boolean} [cannotWait] - the API cannot wait for the Envoys' acknowledgements
 * @property {string} [server] - another EDS server, whose failure must not stop the other writes
 */

// The seconds for which a write waits for the Envoys. Proxies wait longer for a response.
const ackTimeout = 20

/**
 * @param {Write} write
 * @param {{ keepGroups?: boolean } & Record<string, unknown>} [options] - the other options become parameters
 */
async function send({ method, path, query, body, basis }, { keepGroups, ...parameters } = {}) {
  const { value } = await request(method, pathWith(path, { ...query, ...parameters }), { body, match: basis.tag, keepGroups })
  return value ?? {}
}

/** @type {(write: Write, safeguards?: object) => Promise<Preview>} */
export const dryRun = (write, safeguards) => send(write, { dry_run: true, ...safeguards })

/** @type {(write: Write, isLast: boolean) => object} */
function waitOf(write, isLast) {
  // An Envoy that is behind must not delay the other writes for long, nor a response with new passwords.
  const seconds = isLast && !write.body?.users ? ackTimeout : 1
  return write.cannotWait ? {} : { wait: 'acked', timeout: `${seconds}s` }
}

/**
 * sendAll sends writes one after the other.
 * @param {Write[]} writes
 * @param {object} options
 * @param {Preview} [options.drain] - the confirmed preview of a drain. It may be outdated, so the writes carry safeguards.
 * @param {Write} [options.trial] - the write whose dry run covers all writes
 * @param {() => void} options.onStored - called after each write
 * @returns {Promise<Outcome>}
 */
export async function sendAll(writes, { drain, trial, onStored }) {
  // The writes are not one transaction, so an outdated preview should be noticed before the first one.
  if (drain && trial && writes.length > 1) await dryRun(trial, safeguardsFor(drain))
  /** @type {Outcome} */
  let outcome = { behind: [], warnings: [], failures: [] }
  for (const [i, write] of writes.entries()) {
    if (drain && !trial && i > 0) {
      drain = await dryRun(write)
      if (!agreed(drain)) throw new Error('Only the endpoints in the preview have been drained.')
    }
    try {
      outcome = combine(outcome, await send(write, { ...(drain && safeguardsFor(drain)), ...waitOf(write, i === writes.length - 1) }))
      onStored()
    } catch (err) {
      if (!write.server) throw err
      outcome.failures.push(`The change may be missing at the EDS server ${write.server}: ${/** @type {Error} */ (err).message}.`)
    }
  }
  return outcome
}

/** @type {(earlier: Outcome, response: Partial<Outcome>) => Outcome} */
function combine(earlier, { acked, acked_by: by = 0, behind = [], warnings = [], passwords, ...response }) {
  return {
    acked: earlier.acked === false ? false : acked ?? earlier.acked,
    acked_by: Math.max(earlier.acked_by ?? 0, by),
    behind: [...new Set([...earlier.behind, ...behind])],
    connected_only: earlier.connected_only || response.connected_only,
    in_flight: (earlier.in_flight ?? 0) + (response.in_flight ?? 0),
    passwords: passwords ?? earlier.passwords,
    warnings: [...new Set([...earlier.warnings, ...warnings])],
    failures: earlier.failures,
  }
}
