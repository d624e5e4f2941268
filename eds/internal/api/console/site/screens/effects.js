// Words for what a write will do, from the EDS server's dry run, and for what it has done, from the server's response.

import { accessChanges } from '../lib/accesslist.js'
import { h } from '../lib/dom.js'
import { others } from '../lib/servers.js'
import { count, failing, percent, setBy, shareOf, targetsOf } from '../lib/words.js'

/** @typedef {import('../lib/types.js').App} App */
/**
 * @template T
 * @typedef {{ before: T, after: T }} Change
 */

/**
 * @typedef {object} ServicePreview
 * @property {string} service
 * @property {Change<number>} served
 * @property {number} of
 * @property {number} [total]
 * @property {number} clients
 * @property {{ host: string, served: Change<boolean>, share: Change<number> }[]} hosts
 * @property {{ groups: { name: string, reached: number }[], dropped?: number }} [split]
 * @property {Record<string, Change<string>>} [http_settings]
 */

/**
 * The response to a dry run, which is about one service, a route, or the endpoints of all services that a selector matches.
 * @typedef {ServicePreview & { route?: string, services: Change<Record<string, number>>, changes?: ServicePreview[] } & Remarks} Preview
 */
/** @typedef {{ warnings?: string[], replaces?: import('../lib/types.js').Override }} Remarks */

/**
 * The responses to the writes of a dialog, combined. acked is absent if they did not wait for the Envoys.
 * @typedef {object} Outcome
 * @property {boolean} [acked]
 * @property {number} [acked_by]
 * @property {string[]} behind
 * @property {boolean} [connected_only]
 * @property {number} [in_flight]
 * @property {Record<string, string>} [passwords]
 * @property {string[]} warnings
 * @property {string[]} failures - why the change has not been made at other EDS servers
 */

/**
 * warningBanners folds the lines after the first of a warning, because they are advice for the command line.
 * @param {string[]} [warnings]
 */
export function warningBanners(warnings = []) {
  return warnings.map((text) => {
    const [lead, ...advice] = text.split('\n')
    return h('div', { key: text, class: 'banner held', role: 'alert' }, `Warning: ${lead}`,
      advice.length > 0 && h('details', {}, h('summary', {}, 'Advice for the command line'), h('pre', {}, advice.join('\n'))))
  })
}

/** @type {(preview: Remarks | undefined, verb: string) => unknown} */
const replacedBanner = (preview, verb) => preview?.replaces && h('p', { class: 'banner out' }, `${setBy(preview.replaces)}. Your change ${verb} it.`)

/** @type {(app: App, preview: Preview) => unknown} */
export function describePreview(app, preview) {
  const login = preview.http_settings?.forward_auth
  return [
    effectOf(app, preview),
    warningBanners(preview.warnings),
    replacedBanner(preview, 'replaces'),
    accessChanges(login?.before, login?.after).map((text) => h('p', { key: text, class: 'preview' }, `This ${text}.`)),
  ]
}

/** @type {(app: App, preview: Preview) => object} */
function effectOf(app, preview) {
  if (preview.route) {
    const [after, before] = [preview.services.after, preview.services.before].map((services) => targetsOf(services) || 'no service')
    return h('p', { class: 'preview' }, `${preview.route} will be routed to ${after} (currently ${before}).`)
  }
  if (preview.changes) return effectOnServices(preview.of, preview.changes)
  return preview.service ? effectOnService(app, preview) : h('p', { class: 'preview' }, 'Nothing changes.')
}

/** @type {(app: App, preview: ServicePreview) => object} */
function effectOnService({ state }, preview) {
  const { served, clients, hosts, split } = preview
  const total = count(preview.total ?? preview.of, 'endpoint')
  const removed = hosts.filter((host) => host.served.before && !host.served.after)
  const removedShare = removed.reduce((sum, host) => sum + host.share.before, 0)
  const reweighted = split ? [] : hosts.filter((host) => host.served.before && host.served.after && host.share.before !== host.share.after)
  const elsewhere = others(state).length > 0 ? ' on this EDS server, and those on the others,' : ''
  const isEmptied = served.before > 0 && served.after === 0
  const harm = isEmptied ? ' No endpoints will remain, so every request to this service will fail.' : failing(preview)
  return h('p', { class: harm ? 'preview bad' : 'preview' },
    split && `${split.groups.map(({ name, reached }) => `${name} gets ${shareOf(reached)}`).join(', ')}. `,
    reweighted.slice(0, 3).map(({ host, share }) => `${host} gets ${percent(share.after)} of the requests (currently ${percent(share.before)}). `),
    removed.length === 0
      ? `${served.after} of ${total} will be in service.`
      : [h('b', {}, `${removed.length} of ${total}`), `, with ${percent(removedShare)} of the traffic, will be taken out of service.`],
    clients > 0 && ` ${count(clients, 'Envoy')}${elsewhere} will receive the change.`,
    harm && h('strong', {}, harm))
}

/** @type {(matched: number, changes: ServicePreview[]) => object} */
function effectOnServices(matched, changes) {
  if (changes.length === 0) {
    return h('p', { class: 'preview' }, `This matches ${count(matched, 'endpoint')}, and changes none now. It also applies to endpoints that register later.`)
  }
  const list = changes.toSorted((a, b) => a.served.after / a.of - b.served.after / b.of)
  const emptied = list.filter(({ served }) => served.after === 0 && served.before > 0).map(({ service }) => service)
  return h('div', { class: emptied.length > 0 ? 'preview bad' : 'preview' },
    'This affects ', h('b', {}, `${count(matched, 'endpoint')} in ${count(changes.length, 'service')}`), '.',
    emptied.length > 0 && h('strong', {}, ` No endpoints will remain for ${emptied.slice(0, 5).join(', ')}${emptied.length > 5 ? ' …' : ''}.`),
    h('ul', { class: 'plain' }, list.slice(0, 8).map((c) =>
      h('li', { key: c.service }, `${c.service}: ${c.served.after} of ${c.total ?? c.of} in service (currently ${c.served.before})`, failing(c)))),
    list.length > 8 && `and ${list.length - 8} more`)
}

/**
 * @param {Outcome} outcome
 * @param {{ preview?: Remarks, stopsRequests?: boolean, text?: string }} context - text replaces the acknowledgements
 */
export function describeOutcome(outcome, { preview, stopsRequests, text }) {
  const { warnings, passwords, failures } = outcome
  return [
    warningBanners(warnings),
    passwords && [
      h('p', { class: 'banner held', role: 'alert' }, 'Save these passwords, because rollcall cannot show them again.'),
      h('pre', {}, Object.entries(passwords).map(([name, password]) => `${name}  ${password}`).join('\n')),
    ],
    failures.map((failure) => h('p', { class: 'banner bad', role: 'alert' }, failure)),
    failures.length === 0 && (text ? h('p', { class: 'well' }, '✓ ', text) : acknowledgements(outcome, stopsRequests)),
    replacedBanner(preview, 'replaced'),
  ]
}

/** @type {(outcome: Outcome, stopsRequests?: boolean) => unknown} */
function acknowledgements({ acked, acked_by: by = 0, behind, connected_only: isPartial, in_flight: inFlight }, stopsRequests) {
  if (acked === undefined) return h('p', {}, 'The change is active.')
  if (!acked) {
    return h('p', { class: 'banner held' }, 'The change was stored, but is not confirmed everywhere. ',
      `${count(by, 'Envoy')} acknowledged it. Missing: ${behind.join(', ') || 'an Envoy or an EDS server that is unreachable'}`)
  }
  if (by === 0) return h('p', {}, 'The change is active. It affects no connected Envoy.')
  const envoy = isPartial ? 'connected Envoy' : 'Envoy'
  const requests = inFlight ? `${count(inFlight, 'request')} still in flight.` : 'Requests in flight will finish.'
  return [
    h('p', {}, `${by} of ${count(by, envoy)} acknowledged`),
    h('p', { class: 'well' }, '✓ ', stopsRequests ? `No ${envoy} sends new requests to these endpoints. ${requests}` : `Every ${envoy} has the change.`),
  ]
}
