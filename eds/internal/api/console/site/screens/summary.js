// The lower part of the Overview: the fleet's figures, and its sites and services with the worst first.

import { h } from '../lib/dom.js'
import { healthOfService, kindOfCounts, needsAttention, rowClassOf, worstFirst } from '../lib/health.js'
import { fitSpan, minutesOf } from '../lib/period.js'
import { link } from '../lib/route.js'
import { byName, count } from '../lib/words.js'
import { badge, sectionHeading, withCommas } from './blocks.js'
import { ageOfBar, inServiceChart, letterDuration, requestChart, requestSpan, seriesOf } from './chart.js'
import { coverageNote } from './coverage.js'
import { firstSteps } from './firststeps.js'
import { fleetFigures } from './fleetfigures.js'
import { overrideLines } from './services.js'
import { siteRows, siteTiles } from './sites.js'
import { table } from './table.js'
import { trafficColumns, trafficOf } from './traffic.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Overview} Overview */
/** @typedef {import('../lib/types.js').Status} Status */
/** @typedef {import('../lib/types.js').Zone} Zone */
/** @typedef {ReturnType<typeof serviceRows>[number]} Row */

// The Overview fits on a screen or two however large the fleet is. A list grows only for rows that need attention.
const usualSites = 8
const usualServices = 12
const maxRows = 40
const maxZoneColumns = 4
const maxNamedEnvoys = 3

/**
 * fleetSummary returns its content, and what its banners say that the headline must not contradict.
 * @param {App} app
 * @param {Status} status
 */
export function fleetSummary(app, status) {
  const { value: fleet, problem } = /** @type {import('../lib/types.js').Answer<Overview>} */ (app.ask('overview', 5000))
  const { rows: sites, problem: sitesProblem } = siteRows(app)
  const services = fleet ? serviceRows(status, fleet) : []
  const shownSites = firstRows(sites, usualSites)
  const shownServices = firstRows(services, usualServices)
  const stopped = fleet?.stopped_envoys ?? []
  const content = [
    problem && h('p', { class: 'banner held' }, `Cannot ${fleet ? 'update' : 'load'} the services: ${problem}`),
    sitesProblem && sites.length > 0 && h('p', { class: 'banner held' }, `Cannot update the sites: ${sitesProblem}`),
    stoppedEnvoys(stopped),
    firstSteps(app, fleet),
    fleet && services.length > 0 && fleetFigures(app, status, fleet, services.map(({ health }) => health.kind)),
    coverageNote(app, fleet),
    sites.length > 0 && h('div', { key: 'sites' },
      listHeading('Sites', 'sites', sites, shownSites.length),
      siteTiles(shownSites)),
    fleet && services.length > 0 && h('div', { key: 'services' },
      listHeading('Services', 'services', services, shownServices.length),
      serviceTable(app, fleet, shownServices)),
  ]
  if (stopped.length > 0) return { content, caveat: `${count(stopped.length, 'Envoy')} stopped` }
  if (status.clients.connected === 0 && fleet?.last_minute) return { content, caveat: 'no Envoy is connected' }
  if (services.some(({ health }) => health.word === 'Unanswered')) return { content, caveat: 'some requests get no answer' }
  return { content, caveat: problem || (sitesProblem && sites.length > 0) ? 'a part of this page cannot be read' : '' }
}

/**
 * @template {{ health: import('../lib/health.js').Health }} T
 * @param {T[]} rows - the worst first
 * @param {number} usual - the number of rows to return if fewer need attention
 */
function firstRows(rows, usual) {
  const troubled = rows.filter(needsAttention).length
  return rows.slice(0, Math.min(Math.max(troubled, usual), maxRows))
}

/**
 * stoppedEnvoys is needed because the verdict has a stopped Envoy only once a site suffers from it.
 * @param {import('../lib/types.js').EnvoyReport[]} envoys
 */
function stoppedEnvoys(envoys) {
  if (envoys.length === 0) return null
  const named = envoys.slice(0, maxNamedEnvoys).map(({ node, machine, address }) =>
    h('a', { href: link(['machines', address]) }, `${node} on ${machine ?? address}`))
  const others = envoys.length - named.length
  return h('p', { key: 'stopped', class: 'banner held' },
    h('b', {}, `${count(envoys.length, 'Envoy')} stopped in the last 10 minutes: `),
    withCommas(named), others > 0 && [' and ', h('a', { href: link(['envoys']) }, `${others} more`)])
}

/**
 * @param {string} title
 * @param {string} path - of the page that has the whole list
 * @param {{ health: import('../lib/health.js').Health }[]} rows
 * @param {number} shown
 */
function listHeading(title, path, rows, shown) {
  const troubled = rows.filter(needsAttention).length
  const summary = troubled > 0 && `${troubled} of ${rows.length} ${troubled === 1 ? 'needs' : 'need'} attention`
  const linkText = rows.length > shown ? `View all ${rows.length.toLocaleString('en')}` : 'View details'
  return sectionHeading(title, summary, h('a', { href: link([path]) }, linkText))
}

/**
 * @param {Status} status
 * @param {Overview} fleet
 */
function serviceRows(status, fleet) {
  const rows = fleet.services.map((service) => {
    const isInGap = fleet.gaps?.includes((service.done?.length ?? 0) - 1) // per_s is the rate of the latest data point.
    const unproven = service.zones.reduce((sum, zone) => sum + (zone.unproven ?? 0), 0)
    const attempts = { perSecond: service.per_s ?? 0, isInGap, failed: service.failed ?? 0 }
    const counts = { ...service, of: service.total ?? service.of, unproven }
    return {
      ...counts,
      health: healthOfService(status, service.name, counts, service.last_minute),
      traffic: trafficOf(status, service.name, service.last_minute, attempts),
    }
  })
  return rows.sort(worstFirst)
}

/**
 * @param {App} app
 * @param {Overview} fleet
 * @param {Row[]} rows
 */
function serviceTable(app, fleet, rows) {
  /** @type {import('../lib/types.js').Column<Row>[]} */
  const columns = [
    ['Service', (row) => h('a', { href: link(['services', row.name]), 'data-row': true }, row.name)],
    ['Status', ({ health }) => badge(health.kind, health.word)],
    ['In service', (row) => endpointCount(app, row), 'wide'],
    ...zoneColumns(app, rows),
    ...trafficColumns(rows),
  ]
  if (rows.some((row) => countsOf(row).done)) {
    const span = requestSpan(fleet)
    columns.push([chartHeading('Requests', span),
      (row) => requestChart(app, `requests ${row.name}`, seriesOf(fleet, countsOf(row), span), { compact: true }), 'roomy request-trend'])
  }
  const barSpan = fitSpan(rows.map((row) => ageOfBar(row.bar)), Infinity)
  columns.push([chartHeading('Endpoints', barSpan),
    (row) => inServiceChart(app, `in service ${row.name}`, fleet, row.bar.slice(-barSpan / letterDuration)), 'wide endpoint-trend'])
  if (rows.some((row) => row.set?.length)) columns.push(['Overrides', (row) => overrideLines(row.set ?? []), 'roomy text brief'])
  return table(columns, rows, { key: (row) => row.name, label: 'Services', rowClass: rowClassOf })
}

/**
 * countsOf prefers what callers got, as the row's figures do. An Envoy reports that to every EDS server, but its load to only one.
 * @param {Row} row
 */
const countsOf = ({ callers, done, failures }) => (callers ? { done: callers.requests, failures: callers.server_errors } : { done, failures })

/**
 * @param {App} app
 * @param {Row} row
 */
function endpointCount(app, row) {
  return h('span', { class: `count ${kindOfCounts(app.state.status, row)}` },
    `${row.served} of ${row.of}`, Boolean(row.out) && h('small', {}, ` ⊘ ${row.out} out`))
}

/**
 * chartHeading can wrap only after its comma.
 * @type {(title: string, span: number) => string}
 */
const chartHeading = (title, span) => `${title}, ${minutesOf(span)}\u00a0min`

const noZone = 'no zone'

/** @param {Zone} zone */
const nameOfZone = ({ region, zone }) => [region, zone].filter(Boolean).join('/') || noZone

/**
 * zoneColumns gives each zone a column, so that the loss of a zone shows as a stripe. Many zones share one column.
 * @param {App} app
 * @param {Row[]} rows
 * @returns {import('../lib/types.js').Column<Row>[]}
 */
function zoneColumns(app, rows) {
  const names = [...new Set(rows.flatMap((row) => row.zones.map(nameOfZone)))].sort(byName)
  if (names.every((name) => name === noZone)) return []
  /** @param {Zone[]} zones */
  const cells = (zones) => zones.map((zone) => zoneCell(app, zone))
  if (names.length > maxZoneColumns) return [['Zones', (row) => cells(row.zones), 'wide']]

  /** @param {string} name */
  const withoutRegion = (name) => name.slice(name.lastIndexOf('/') + 1)
  const needsRegions = new Set(names.map(withoutRegion)).size < names.length
  return names.map((name) => [
    needsRegions ? name : withoutRegion(name),
    (row) => cells(row.zones.filter((zone) => nameOfZone(zone) === name)),
    'wide zone',
  ])
}

/**
 * @param {App} app
 * @param {Zone} zone
 */
function zoneCell(app, zone) {
  const takenOut = zone.out ? `, ${zone.out} taken out of service by operators` : ''
  const title = `${nameOfZone(zone)}: ${zone.served} of ${zone.of} in service${takenOut}`
  return h('span', { class: `cell ${kindOfCounts(app.state.status, zone)}`, title }, `${zone.served}/${zone.of}`)
}
