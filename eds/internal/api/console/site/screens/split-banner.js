// The one banner for a service's split. It says what the split does now, and what to do next.

import { h } from '../lib/dom.js'
import { age, count, shareOf, systemActor, thenOf } from '../lib/words.js'
import { may } from './actions.js'
import { revoke } from './overrides.js'
import { editSplit, isInRampedGroup, rampActions, rampOf } from './split.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('./service.js').Service} Service */
/** @typedef {{ name: string, share: number, served: number, reached: number }} Group */
/** @typedef {{ state: string, finished?: boolean, waiting?: string, held?: boolean, since?: string, actor?: string, reason?: string }} Ramp */
/** @typedef {import('../lib/types.js').Override & { split: { tag: string, shares: Record<string, number> } }} SplitOverride */

/**
 * @typedef {object} Split
 * @property {Group[]} groups - a ramp's group comes first
 * @property {number} [dropped] - the percentage of requests whose group has no endpoints
 * @property {Ramp} [ramp]
 * @property {SplitOverride} override
 */

/** @param {Service} service */
const isRolledBack = (service) => service.split?.ramp?.state === 'back'

/**
 * coveredByBanner returns the kinds of problem that only repeat what the banner says about a rollback. An endpoint that is
 * down or fails its requests outside the ramp's group is another matter.
 * @param {Service} service
 */
export function coveredByBanner(service) {
  if (!service.split || !isRolledBack(service)) return []
  const { split } = service
  const others = service.hosts.filter((host) => !isInRampedGroup(split, host))
  return [
    'ramp',
    ...(others.some((host) => host.condition === 'down') ? [] : ['part']),
    ...(others.some((host) => host.load?.failed_per_second) ? [] : ['failing']),
  ]
}

/** @type {(app: App, service: Service, split: Split) => object} */
export function splitBanner(app, service, split) {
  const needsAttention = isRolledBack(service) || Boolean(split.dropped || split.ramp?.waiting || split.ramp?.held)
  const [state, detail] = describeSplit(app, service, split)
  return h('div', { key: 'split', class: `banner split ${needsAttention ? 'held' : 'out'}` },
    h('div', {}, h('p', {}, state), h('p', {}, detail)),
    may(app) && h('div', { class: 'buttons' },
      rampActions(app, service),
      isRolledBack(service) && h('button', { onclick: () => editSplit(app, service.name, true) }, 'Start a new ramp'),
      h('button', { onclick: () => revoke(app, split.override.id) }, 'Revoke')))
}

/**
 * describeSplit returns the two lines of the banner.
 * @type {(app: App, service: Service, split: Split) => [unknown, string]}
 */
function describeSplit(app, service, split) {
  const { groups, dropped = 0, ramp, override } = split
  if (ramp?.state === 'back') {
    const how = ramp.actor === systemActor ? ' automatically' : ramp.actor && ` by ${ramp.actor}`
    const what = h('b', {}, `${groups[0].name} was rolled back`, how)
    return [[what, ramp.reason && `: ${ramp.reason}`, ramp.since && ` (${age(app.now, ramp.since)} ago)`], adviceAfterRollback(service, split)]
  }
  if (ramp?.finished) {
    const what = h('b', {}, `The ramp to ${groups[0].name} has finished`)
    return [what, 'Its split has no effect any more, so you can revoke it or leave it in place.']
  }
  const parts = [
    ...groups.map(describeGroup),
    dropped > 0 && `failing because a group has no endpoints: ${shareOf(dropped)}`,
    ramp && rampOf(ramp, app.now),
  ]
  const origin = [override.actor ? `Override by ${override.actor}` : 'Override', override.reason && `(${override.reason})`]
  const expiry = override.until ? `Expires in ${age(app.now, override.until)}${thenOf(override)}` : 'No expiry'
  return [`Traffic split: ${parts.filter(Boolean).join(' · ')}`, `${origin.filter(Boolean).join(' ')}. ${expiry}.`]
}

/**
 * describeGroup gives no number for a group with 0%, because the API counts only the endpoints in service.
 * @param {Group} group
 */
function describeGroup({ name, share, served, reached }) {
  if (served > 0) return `${name} (${count(served, 'endpoint')}): ${shareOf(reached)}`
  return share === 0 ? `${name}: 0%` : `${name} (${shareOf(share)}): no endpoint in service`
}

/** @type {(service: Service, split: Split) => string} */
function adviceAfterRollback({ hosts }, split) {
  const [{ name }] = split.groups
  const remaining = hosts.filter((host) => !host.gone && isInRampedGroup(split, host))
  if (remaining.length === 0) {
    return `Its endpoints have stopped, so revoke the split. Until you do, a new endpoint with ${name} gets no requests.`
  }
  if (!hosts.some((host) => host.served)) {
    return `No other endpoint is in service. Start the previous version, or revoke the split to let ${name} serve again.`
  }
  const endpoints = remaining.length === 1 ? 'endpoint' : count(remaining.length, 'endpoint')
  return `It gets no requests while the split lasts. Stop its ${endpoints} first, and then revoke the split.`
}
