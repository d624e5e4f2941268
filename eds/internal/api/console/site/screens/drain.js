// Draining a zone or a machine for planned work, and undraining it.

import { noOverride, readOverride } from '../lib/basis.js'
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
  /** @type {Form} */
  const form = {}
  const targets = drainQueries(place).map((query) => ({ query, basis: noOverride((o) => isSelectorOf(o, query)) }))
  plan(app, {
    title: () => `Drain ${titleOf(place)}`,
    does: () => 'Drain',
    fields: () => targets.length > 1 && h('p', { class: 'banner held' },
      `The preview covers only the endpoints at ${place.address}. `,
      'This machine’s containers that have addresses of their own are drained too.'),
    hasDuration: () => true,
    writes: () => {
      const body = { state: 'drain', expires_in: form.end || null, ...(form.reason && { reason: form.reason }) }
      return targets.map((target) => ({ method: 'PATCH', path: 'hosts', body, ...target }))
    },
    command: () => commandsOf(form, 'drain', place),
    stopsRequests: () => true,
  }, form)
}

/** @type {(override: import('../lib/types.js').Override, query: Record<string, string>) => boolean} */
function isSelectorOf({ selector }, { zone, ip, tag }) {
  return Boolean(selector) && selector?.zone === zone && selector?.ip === ip && selector?.['tag.machine'] === tag?.slice('machine='.length)
}

/**
 * commandsOf needs a second command for the address of a machine that has not joined, because --machine does not know that address.
 * @type {(form: Form, verb: string, place: Place) => string}
 */
function commandsOf(form, verb, { kind, name, address, joined }) {
  const selections = [[flags[kind], name], ...(address && !joined ? [[flags.address, address]] : [])]
  return selections.map((selection) => commandOf(form, [verb, ...selection], verb === 'drain')).join('\n')
}

/**
 * @param {App} app
 * @param {Place} place
 */
function undrain(app, place) {
  /** @type {Form} */
  const form = {}
  /** @type {import('../lib/basis.js').Basis<import('../lib/types.js').Override>[]} */
  let drains = []
  plan(app, {
    title: () => `Undrain ${titleOf(place)}`,
    load: async () => {
      drains = await Promise.all(place.overrides.map(({ id }) => readOverride(id)))
    },
    does: () => 'Undrain',
    fields: () => [
      drains.map(({ facts }) => h('p', {}, facts)),
      drains.length > 1 && h('p', { class: 'banner held' }, 'The preview covers only the first of these drains. All of them are revoked.'),
    ],
    writes: () => drains.map((basis) =>
      ({ method: 'DELETE', path: `overrides/${basis.value.id}`, query: { reason: form.reason, temporary: Boolean(basis.value.until) }, basis })),
    command: () => commandsOf(form, 'undrain', place),
  }, form)
}
