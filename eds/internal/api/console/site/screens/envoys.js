// The xDS clients of all EDS servers: who they are, what they have acknowledged, and what they did for their callers.

import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { xdsClients } from '../lib/state.js'
import { age, byName, clientName, count, moment } from '../lib/words.js'
import { found } from './services.js'
import { table } from './table.js'

const behind = (c) => (c.services ?? []).filter((s) => s.behind_since)

export function envoys(app) {
  const { clients: all, reports, known, banners } = fleetClients(app)
  const [list, search] = found(app, all, 'name, address or service', (c) => `${clientName(c)} ${c.peer} ${(c.services ?? []).map((s) => s.name).join(' ')}`)
  list.sort((a, b) => Boolean(b.last_nack) - Boolean(a.last_nack) || behind(b).length - behind(a).length || byName(clientName(a), clientName(b)))
  return [
    h('h1', {}, 'Envoys'), banners, search(),
    all.length === 0 ? known && h('div', { class: 'empty' }, h('p', {}, 'No Envoy is connected. To start an Envoy, run:'), h('pre', {}, 'rollcall envoy run --dynamic'))
      : table(columns(app), list, { key: (c) => `${c.server} ${c.node} ${c.peer} ${c.transport} ${c.connected}`, label: 'Envoys', rowClass: (c) => (c.last_nack ? 'bad' : behind(c).length ? 'held' : '') }),
    callers(reports),
  ]
}

/** @typedef {{ requests: number, server_errors: number, no_route: number, refused_connections: number }} Counts */
/**
 * A report is what `rollcall envoy run` says about its Envoy, which need not be connected.
 * @typedef {object} Report
 * @property {string} node
 * @property {string} address
 * @property {string} listener
 * @property {string} [machine]
 * @property {boolean} running
 * @property {{ last_minute: Counts, open_files: number, file_limit: number }} usage - a limit of 0 is unknown
 * @property {number} exits - the unexpected exits in the last 10 minutes
 * @property {string} [last_exit]
 * @property {string} [problem]
 * @property {boolean} [unconnected]
 */

/**
 * fleetClients returns the clients and the reports of all EDS servers, and banners that say what may be missing.
 * @param {{ ask: (path: string, everyMs: number) => { value?: { envoys?: Report[], unreachable?: string[] }, problem?: string } }} app
 */
function fleetClients(app) {
  const { value, problem } = app.ask('clients?all=true', 2000)
  const banners = [
    problem && h('p', { class: 'banner bad' }, problem),
    value?.unreachable?.length > 0 && h('p', { class: 'banner held' }, `The clients of these EDS servers are missing, because they did not answer: ${value.unreachable.join(', ')}`),
  ]
  return { clients: xdsClients(value), reports: value?.envoys ?? [], known: Boolean(value), banners }
}

/**
 * callers shows what Envoys did for their callers. Unlike load reports, these figures count requests and not attempts.
 * @param {Report[]} reports
 */
function callers(reports) {
  // The figures of an Envoy that is not running are out of date.
  /** @type {(name: keyof Counts) => (r: Report) => string} */
  const lastMinute = (name) => (r) => (r.running ? r.usage.last_minute[name].toLocaleString('en') : '–')
  /** @param {Report} r */
  const openFiles = ({ running, usage }) => (running && usage.file_limit ? `${usage.open_files.toLocaleString('en')} of ${usage.file_limit.toLocaleString('en')}` : '–')
  return reports.length > 0 && [
    h('h2', {}, 'Callers’ requests in the last minute'),
    table([
      ['Envoy', (r) => `${r.node} on ${r.machine ?? r.address}`, 'text'], ['Listener', (r) => r.listener, 'wide'],
      ['State', (r) => (r.problem ? `✕ ${r.problem}` : r.unconnected ? '✕ running without an EDS server' : r.running ? '✓ running' : '⊘ not running'), 'text'],
      ['Requests', lastMinute('requests'), 'number'], ['5xx', lastMinute('server_errors'), 'number'],
      ['No route', lastMinute('no_route'), 'number'], ['Refused connections', lastMinute('refused_connections'), 'number'],
      ['Open files', openFiles, 'number'],
      ['Exits (10 min)', (r) => h('span', { title: r.last_exit }, String(r.exits ?? 0)), 'number'],
    ], reports, { key: (r) => `${r.node} ${r.address} ${r.listener}`, label: 'Callers’ requests', rowClass: (r) => (r.problem || r.unconnected ? 'bad' : ''), stack: true }),
  ]
}

const columns = (app) => [
  ['Envoy', (c) => h('a', { href: link(['envoys', c.node], { peer: c.peer }), 'data-row': true }, clientName(c)), 'text'],
  ['Acknowledged', (c) => (c.last_nack ? `✕ rejected an update ${age(app.now, c.last_nack.at)} ago` : behind(c).length ? `◐ behind on ${behind(c).map((s) => s.name).join(', ')}` : '✓ all')],
  ['Services', (c) => (c.services ?? []).length, 'number'],
  ['Transport', (c) => c.transport, 'wide'], ['Address', (c) => c.peer, 'wide'], ['EDS server', (c) => c.server, 'wide'], ['Connected for', (c) => age(app.now, c.connected), 'wide number'],
]

export function envoy(app) {
  const [, node] = app.route.path
  const { clients, reports, known, banners } = fleetClients(app)
  const own = clients.filter((c) => c.node === node && (!app.route.query.peer || c.peer === app.route.query.peer))
  return [
    h('p', { class: 'crumbs' }, h('a', { href: link(['envoys']) }, 'Envoys'), ' /'), h('h1', {}, own.length === 1 ? clientName(own[0]) : node), banners,
    known && own.length === 0 && h('p', { class: 'empty' }, 'This Envoy is not connected to any EDS server.'),
    callers(reports.filter((r) => r.node === node)),
    own.map((c) => h('section', { key: c.peer + c.transport + c.connected },
      h('p', {}, `Connected from ${c.machine ? `${c.machine} (${c.peer})` : c.peer} over ${c.transport} since ${moment(c.connected)}`),
      c.certificate_expired && h('p', { class: 'banner held' }, `Its certificate expired ${age(app.now, c.certificate_expired)} ago.`),
      c.last_nack && h('p', { class: 'banner bad' }, `Rejected version ${c.last_nack.version} ${age(app.now, c.last_nack.at)} ago: ${c.last_nack.detail}`),
      table([
        ['Service', (s) => h('a', { href: link(['services', s.name]), 'data-row': true }, s.name)],
        ['State', (s) => (s.denied ? `✕ denied: ${s.denied}` : s.behind_since ? `◐ behind for ${age(app.now, s.behind_since)}` : '✓ acknowledged')],
        ['Acknowledged version', (s) => h('code', {}, s.acked_version), 'wide'], ['Sent version', (s) => h('code', {}, s.sent_version), 'wide'],
      ], c.services ?? [], { key: (s) => s.name, label: count((c.services ?? []).length, 'service') }))),
  ]
}
