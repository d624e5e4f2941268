// Draining a zone or a machine for planned work, and undraining it.

import { h } from '../lib/dom.js'
import { drainQueries } from '../lib/machines.js'
import { age, count } from '../lib/words.js'
import { may } from './actions.js'
import { commandOf } from './commands.js'
import { plan } from './plan.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/machines.js').Place} Place */
/** @typedef {{ end?: string, reason?: string }} Form */

/** @type {Record<string, string>} */
const flags = { zone: '--zone', machine: '--machine', address: '--member-host' }

/**
 * drainButton returns the button that drains or undrains a place, if the user may do so and there is anything to do.
 * @param {App} app
 * @param {Place} place
 */
export function drainButton(app, place) {
  if (!may(app)) return null
  if (place.overrides.length > 0) return h('button', { onclick: () => undrain(app, place) }, 'Undrain')
  if (place.replacedBy) return h('span', { class: 'quiet' }, `replaced by ${place.replacedBy}`)
  return place.hosts.size > 0 && h('button', { onclick: () => drain(app, place) }, 'Drain')
}

/**
 * describeDrain says who has drained a place, why and for how long. It returns '' for a place that is not drained.
 * @param {number} now
 * @param {Place} place
 */
export function describeDrain(now, { overrides }) {
  if (overrides.length === 0) return ''
  const { actor, reason, until } = /** @type {import('../lib/types.js').Override} */ (overrides[0])
  const why = reason ? ` (${reason})` : ''
  const expiry = until ? `, expires in ${age(now, until)}` : ''
  return `by ${actor || 'an operator'}${why}${expiry}`
}

/** @param {Place} place */
const titleOf = ({ kind, name, hosts }) => `${kind} ${name} (${count(hosts.size, 'endpoint')})`

/**
 * @param {App} app
 * @param {Place} place
 */
function drain(app, place) {
  const queries = drainQueries(place)
  plan(app, {
    title: `Drain ${titleOf(place)}`,
    does: () => 'Drain',
    fields: () => queries.length > 1 && h('p', { class: 'banner held' },
      `The preview covers only the endpoints at ${place.address}. `,
      'This machine’s containers that have addresses of their own are drained too.'),
    writes: (/** @type {Form} */ { end, reason }) => {
      const body = { state: 'drain', expires_in: end || null, ...(reason && { reason }) }
      return queries.map((query) => ({ method: 'PATCH', path: 'hosts', query, body }))
    },
    command: (/** @type {Form} */ form) => commandOf(form, ['drain', flags[place.kind], place.name]),
    stopsRequests: () => true,
  })
}

/**
 * @param {App} app
 * @param {Place} place
 */
function undrain(app, place) {
  plan(app, {
    title: `Undrain ${titleOf(place)}`,
    does: () => 'Undrain',
    ends: () => false,
    writes: () => place.overrides.map(({ id, until }) => ({ method: 'DELETE', path: `overrides/${id}`, query: until ? { temporary: true } : {} })),
    command: (/** @type {Form} */ form) => commandOf(form, ['undrain', flags[place.kind], place.name], false),
  })
}
