// The table of a service's endpoints, with the buttons that change them.

import { h } from '../lib/dom.js'
import { hasLongName } from '../lib/longnames.js'
import { choose, link } from '../lib/route.js'
import { penaltyFactors, shareFormatter, weightOf } from '../lib/shares.js'
import { listedHosts } from '../lib/state.js'
import { addressOf, age, count, figure, lookOf, overrideOf, percent, placeOf } from '../lib/words.js'
import { act, may } from './actions.js'
import { commandOf } from './commands.js'
import { found } from './search.js'
import { isVirtualized, table } from './table.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('./service.js').Service} Service */
/** @typedef {import('./service.js').Host} Host */
/** @typedef {import('../lib/types.js').Column<Host>} Column */

/** @type {Record<string, number>} */
const urgency = { bad: 0, held: 1, unproven: 2, out: 3, good: 4 }

const rowsPerScreen = 12

const goToCharts = () => document.querySelector('.service-columns')?.scrollIntoView({ block: 'start' })

/** @param {Host} host */
const searchTextOf = (host) => JSON.stringify([addressOf(host), host.state, lookOf(host).word, host.tags, host.id])

/** @type {(app: App, service: Service) => unknown} */
export function endpointTable(app, service) {
  if (service.hosts.length === 0) {
    return h('div', { class: 'empty' }, 'This service has no endpoints. Start one:',
      h('pre', {}, commandOf({}, ['upstream', '-p', 8081, '--service', service.name])))
  }
  const chosen = new Set((app.route.query.on ?? '').split(',').filter(Boolean))
  const [list, search] = found(app, listedHosts(service), 'address, state or tag', searchTextOf)
  list.sort((a, b) => urgency[lookOf(a).kind] - urgency[lookOf(b).kind])
  const selected = list.filter((host) => chosen.has(addressOf(host)))
  const changeSelected = may(app) && selected.length > 0 &&
    h('button', { class: 'primary', onclick: () => act(app, service, selected) }, `Change ${count(selected.length, 'endpoint')}`)
  const facts = factColumns(app, service)
  const columns = may(app) ? [selectColumn(app, chosen), ...facts, changeColumn(app, service)] : facts
  return [
    search([changeSelected, list.length > rowsPerScreen && h('button', { onclick: goToCharts }, 'Go to the charts')]),
    table(columns, list, {
      label: 'Endpoints',
      key: (/** @type {Host} */ host) => addressOf(host) + (host.id ?? ''),
      rowClass: (/** @type {Host} */ host) => lookOf(host).kind,
      stack: false,
    }),
  ]
}

/** @type {(app: App, chosen: Set<string>) => Column} */
function selectColumn(app, chosen) {
  /** @param {string} address */
  const checkbox = (address) => h('input', {
    type: 'checkbox',
    'aria-label': `Select ${address}`,
    checked: chosen.has(address),
    onchange: () => {
      if (!chosen.delete(address)) chosen.add(address)
      choose(app.route, { on: [...chosen].join(',') })
    },
  })
  return ['', (host) => !host.gone && checkbox(addressOf(host)), 'wide']
}

/** @type {(app: App, service: Service) => Column} */
const changeColumn = (app, service) =>
  ['', (host) => !host.gone && h('button', { onclick: () => act(app, service, [host]) }, 'Change')]

/** @type {(app: App, service: Service) => Column[]} */
function factColumns(app, service) {
  const tags = versionTags(service)
  // Long names of containers would leave the other columns no room, so they go below the address.
  const hasLongPlaces = !isVirtualized(service.hosts) && service.hosts.some((host) => hasLongName(placeOf(host)))
  const hasPlaces = !hasLongPlaces && service.hosts.some(placeOf)
  const factors = penaltyFactors(app, service)
  const formatShare = shareFormatter(service.hosts, factors)
  /** @type {(Column | false | undefined)[]} */
  const columns = [
    ['Endpoint', (host) => [addressCell(service, host, tags), placeLine(host, hasLongPlaces)], hasLongPlaces ? 'text place' : undefined],
    ['State', (host) => [stateCell(host), host.served && servingNotes(host, formatShare(host), factors.get(host) ?? 1)], 'state'],
    ...tags.map(tagColumn),
    hasPlaces && ['Runs', placeCell, 'wide text'],
    ['Since', (host) => age(app.now, host.condition_since), 'wide number'],
    ['Share', (host) => (host.served ? formatShare(host) : '–'), 'wide number share'],
    service.load && ['Requests/s', requestsCell, 'wide number'],
    service.load && ['In flight', (host) => host.load?.in_flight, 'wide number'],
    ['Weight', (host) => host.base_weight ?? weightOf(host), 'wide number'],
    !hasPlaces && service.hosts.some((host) => host.tags.az) && ['Zone', (host) => host.tags.az, 'wide'],
    ['Acknowledged', acked, 'wide'],
  ]
  return columns.filter((column) => Array.isArray(column))
}

/** @type {(host: Host, tag: string) => string} */
const tagOf = (host, tag) => String(host.tags[tag] || '')

/** @type {(tag: string) => Column} */
const tagColumn = (tag) => [tag[0].toUpperCase() + tag.slice(1), (host) => tagOf(host, tag), 'wide']

/**
 * versionTags lists the tags that tell a service's releases apart. Each gets a column, or a line under the address on a phone.
 * @param {Service} service
 */
function versionTags({ hosts, split }) {
  const candidates = new Set(['version', 'canary', split?.override?.split.tag ?? 'version'])
  return [...candidates].filter((tag) => tag !== 'az' && hosts.some((host) => tagOf(host, tag)))
}

/** @type {(service: Service, host: Host, tags: string[]) => unknown} */
const addressCell = (service, host, tags) => [
  h('a', { href: link(['services', service.name, addressOf(host)]), 'data-row': true }, addressOf(host)),
  tags.map((tag) => tagOf(host, tag) && h('small', { class: 'narrow' }, `${tag}=${tagOf(host, tag)}`)),
]

/** @type {(host: Host, isAlwaysShown: boolean) => unknown} */
const placeLine = (host, isAlwaysShown) => placeOf(host) && h('small', { class: !isAlwaysShown && 'narrow' }, placeOf(host))

/** @param {Host} host */
function stateCell(host) {
  const { mark, word, reason } = lookOf(host)
  return [h('span', { class: 'look', 'aria-hidden': 'true' }, mark), ' ', h('b', {}, word), h('small', { title: reason }, ' ', reason)]
}

/**
 * servingNotes adds what the state of an endpoint in service leaves out. A phone has no column for the share. The factor
 * of a resting endpoint is 0, which its state explains.
 * @type {(host: Host, share: string, penaltyFactor: number) => unknown}
 */
const servingNotes = ({ override }, share, penaltyFactor) => [
  penaltyFactor > 0 && penaltyFactor < 1 && h('small', { class: 'count held' }, ` Penalty: ${percent(penaltyFactor)} of its weight`),
  override && h('small', { class: 'count out' }, ` Override: ${overrideOf(override)}`, override.reason && ` (${override.reason})`),
  h('small', { class: 'narrow' }, ` share ${share}`),
]

/** @param {Host} host */
const placeCell = (host) => [
  placeOf(host).split(/ (?=on )/).map((part) => [h('span', { class: 'phrase' }, part), ' ']),
  host.tags.az && h('small', { class: 'phrase' }, host.tags.az), // A column for the zone would leave the state no room.
]

/** @param {Host} host */
function requestsCell({ load }) {
  if (!load) return null
  const failedShare = load.failed_per_second / load.requests_per_second
  const failures = failedShare > 0 && h('span', { class: 'failed-attempts' }, ` ${percent(failedShare)} failed attempts`)
  return [figure(load.requests_per_second), failures]
}

/**
 * acked says how many Envoys have acknowledged an endpoint or a route.
 * @param {Pick<Host, 'acked'>} subject
 */
export function acked({ acked: { have, of, unconfirmed = 0 } }) {
  if (unconfirmed > 0) return h('span', { class: 'behind' }, `${have} of ${of}, ${unconfirmed} unreachable`)
  if (have !== of) return h('span', { class: 'behind' }, `${have} of ${of}`)
  return of === 0 ? '' : `✓ ${have} of ${of}`
}
