// One machine: its problems, rollcall's processes on it, the sites that it serves, and its endpoints.

import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { idOf } from '../lib/verdict.js'
import { addressOf, age, lookOf } from '../lib/words.js'
import { badge, card, pageHeading, sectionHeading } from './blocks.js'
import { describeDrain, drainButton } from './drain.js'
import { problemList } from './findings.js'
import { describeCertificate, processTitles, readMachines } from './machines.js'
import { addressState, siteRows } from './sites.js'
import { table } from './table.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Finding} Finding */
/** @typedef {import('../lib/processes.js').Machine} Machine */

/**
 * machine shows the machine whose name or IP address is in the page's address.
 * @param {App} app
 */
export function machine(app) {
  const name = app.route.path[1]
  const { find, isLoaded, problem } = readMachines(app)
  const crumbs = h('p', { class: 'crumbs' }, h('a', { href: link(['machines']) }, 'Machines'), ' /')
  if (!isLoaded) return [crumbs, pageHeading(name), h('p', { class: 'empty' }, problem ?? 'Loading…')]
  const shown = find(name)
  if (!shown) return [crumbs, unknownMachine(app, name)]

  const drain = describeDrain(app.now, shown)
  return [
    crumbs,
    pageHeading([shown.name, ' ', badge(shown.health.kind, shown.health.word)], facts(app, shown), drainButton(app, shown)),
    problem && h('p', { class: 'banner bad' }, problem),
    drain && h('p', { class: 'banner out' }, `Drained ${drain}.`),
    problemsWithEffects(app, shown.problems),
    shown.processes.length > 0 && h('div', { key: 'processes', class: 'cards' }, processCards(app, shown)),
    siteTable(app, shown.sites),
    endpointTable(shown),
  ]
}

/**
 * unknownMachine is the page of an address that a finding mentions, but that is no machine's, such as a CDN's.
 * @param {App} app
 * @param {string} name
 */
function unknownMachine(app, name) {
  const problems = (app.state.status?.problems ?? []).filter((problem) => problem.machine === name)
  const sites = siteRows(app).rows.flatMap((site) =>
    site.addresses.filter(({ address }) => address === name).map((address) => ({ site, address })))
  return [
    pageHeading(name, 'No machine of this fleet is known by this name or address.'),
    problemsWithEffects(app, problems),
    siteTable(app, sites),
  ]
}

/**
 * @param {App} app
 * @param {Finding[]} problems
 */
function problemsWithEffects(app, problems) {
  const ids = new Set(problems.map(idOf))
  const all = app.state.status?.problems ?? []
  return problemList(app, all.filter((problem) => ids.has(idOf(problem)) || ids.has(problem.because ?? '')))
}

/**
 * @param {App} app
 * @param {Machine} machine
 */
function facts(app, { name, addresses, joined }) {
  const list = [
    [...addresses].filter((address) => address !== name).slice(0, 3).join(', '),
    joined?.role && `joined as ${joined.role}`,
    joined?.until && describeCertificate(app.now, joined),
  ].filter(Boolean)
  return list.length > 0 && list.map((fact, i) => [i > 0 && ' · ', fact])
}

/**
 * @param {App} app
 * @param {Machine} machine
 */
function processCards(app, machine) {
  return processTitles.map(([role, title]) => {
    const processes = machine.processes.filter((process) => process.role === role)
    return processes.length > 0 && card(title, h('ul', { class: 'lines' }, processes.map((process) => processLine(app, process))))
  })
}

/**
 * @param {App} app
 * @param {import('../lib/processes.js').Process} process
 */
function processLine(app, { role, name, kind, word, reason, since }) {
  const href = role === 'envoy' ? link(['envoys', name]) : link(['pool'], { q: name })
  return h('li', {},
    badge(kind, word), ' ', name && h('a', { href }, name),
    since && h('div', { class: 'detail' }, `last seen ${age(app.now, since)} ago`),
    reason && h('div', { class: 'detail' }, reason))
}

/**
 * @param {App} app
 * @param {Machine['sites']} sites
 */
function siteTable(app, sites) {
  if (sites.length === 0) return null
  const rows = sites.map(({ site, address }) => ({ host: site.host, ip: address.address, ...addressState(app.now, address) }))
  /** @type {import('../lib/types.js').Column<typeof rows[number]>[]} */
  const columns = [
    ['Site', ({ host }) => h('a', { href: link(['sites'], { q: host }), 'data-row': true }, host)],
    ['Address', ({ ip }) => ip],
    ['Check', ({ kind, word, reason }) => [badge(kind, word), reason && h('div', { class: 'detail' }, reason)], 'text'],
  ]
  return h('div', { key: 'sites' },
    sectionHeading('Sites'),
    table(columns, rows, { key: ({ host, ip }) => `${host} ${ip}`, label: 'Sites', stack: true }))
}

/** @param {Machine} machine */
function endpointTable({ hosts }) {
  if (hosts.size === 0) return null
  // A key consists of the service's name, a space, and the endpoint's address.
  const rows = [...hosts].map(([key, host]) => ({ key, service: key.slice(0, key.lastIndexOf(' ')), host, look: lookOf(host) }))
  /** @type {import('../lib/types.js').Column<typeof rows[number]>[]} */
  const columns = [
    ['Service', ({ service }) => h('a', { href: link(['services', service]), 'data-row': true }, service)],
    ['Endpoint', ({ service, host }) => h('a', { href: link(['services', service, addressOf(host)]) }, addressOf(host))],
    ['State', ({ look }) => [badge(look.kind, look.word), look.kind !== 'good' && h('div', { class: 'detail' }, look.reason)], 'text'],
  ]
  for (const [tag, title] of [['version', 'Version'], ['container', 'Container']]) {
    if (rows.some(({ host }) => host.tags[tag])) columns.push([title, ({ host }) => host.tags[tag]])
  }
  return h('div', { key: 'endpoints' },
    sectionHeading('Endpoints'),
    table(columns, rows, { key: ({ key }) => key, label: 'Endpoints on this machine', stack: true }))
}
