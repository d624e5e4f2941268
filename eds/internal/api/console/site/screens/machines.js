// Machines: whether each machine's EDS server, Envoys and agent run, and what else runs there. The zones follow.

import { h } from '../lib/dom.js'
import { rowClassOf, worstFirst } from '../lib/health.js'
import { healthOf, placesOf } from '../lib/machines.js'
import { machinesOf } from '../lib/processes.js'
import { link } from '../lib/route.js'
import { xdsClients } from '../lib/state.js'
import { age, byName } from '../lib/words.js'
import { badge, countFigure, figures, marks, pageHeading, sectionHeading, withCommas } from './blocks.js'
import { unservedContainers } from './containers.js'
import { describeDrain, drainButton } from './drain.js'
import { found } from './search.js'
import { table } from './table.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').EnvoyReport} EnvoyReport */
/** @typedef {import('../lib/machines.js').Place} Place */
/** @typedef {import('../lib/processes.js').Machine} Machine */
/** @typedef {import('../lib/processes.js').Process} Process */
/**
 * @template T
 * @typedef {import('../lib/types.js').Answer<T>} Answer
 */

/** @type {[Process['role'], string][]} */
export const processTitles = [['server', 'EDS server'], ['envoy', 'Envoys'], ['agent', 'Agent']]

const maxNamedServices = 4

/**
 * The latest result of readMachines and what it was made from. Grouping 10,000 endpoints takes too long for every frame.
 * @type {{ inputs: unknown[], result: ReturnType<typeof machinesOf> & { zones: Place[] } } | undefined}
 */
let cached

/**
 * readMachines requests everything that is known about the machines, and combines what has arrived so far.
 * @param {App} app
 */
export function readMachines(app) {
  const { problem } = app.need('services')
  app.need('overrides')
  const hasMembers = app.need('members').known
  const { services, overrides, members, status, loaded } = app.state
  /** @type {Answer<{ machines: import('../lib/machines.js').Machine[] }>} */
  const joined = app.ask('machines', 60_000) // A fleet without a CA responds with 404.
  /** @type {Answer<{ envoys?: EnvoyReport[], stopped_envoys?: EnvoyReport[] }>} */
  const clients = app.ask('clients?all=true', 5000)
  /** @type {Answer<{ sites: import('../lib/types.js').Site[] }>} */
  const sites = app.ask('sites', 5000)

  const inputs = [services, overrides, members, status, joined.value, clients.value, sites.value]
  if (!cached || cached.inputs.some((input, i) => input !== inputs[i])) {
    const places = placesOf(services.values(), overrides.values(), joined.value?.machines ?? [])
    const runningEnvoys = (clients.value?.envoys ?? []).filter((report) => report.running)
    const { machines, find } = machinesOf(places, {
      members: members.values(),
      clients: xdsClients(clients.value),
      reports: [...runningEnvoys, ...(clients.value?.stopped_envoys ?? [])],
      sites: sites.value?.sites ?? [],
      problems: status?.problems ?? [],
    })
    const zones = places.filter((place) => place.kind === 'zone')
    cached = { inputs, result: { machines: machines.sort(worstFirst), zones, find } }
  }
  // A machine would seem to lack its processes until all answers are there.
  const hasAnswers = [joined, clients, sites].every((answer) => answer.value || answer.problem)
  return { ...cached.result, isLoaded: Boolean(loaded && hasMembers && hasAnswers), problem: problem ?? clients.problem }
}

/** @param {App} app */
export function machines(app) {
  const all = readMachines(app)
  const heading = pageHeading('Machines',
    'Drain a machine or a zone before you work on it. Its endpoints then get no new requests until you undrain it.')
  const problem = all.problem && h('p', { class: 'banner bad' }, all.problem)
  if (!all.isLoaded) return [heading, problem || h('p', { class: 'empty' }, 'Loading…')]

  const [matches, searchField] = found(app, [...all.machines, ...all.zones], 'machine, zone or service', searchText)
  const matched = new Set(matches)
  const machineRows = all.machines.filter((machine) => matched.has(machine))
  const zoneRows = all.zones.filter((zone) => matched.has(zone))
  const containers = unservedContainers({ state: { status: app.state.status ?? undefined } })
  return [
    heading,
    problem,
    machineFigures(all.machines),
    searchField(),
    machineRows.length > 0 && table(machineColumns(app, all.machines), machineRows,
      { key: (machine) => machine.key, label: 'Machines', rowClass: rowClassOf, stack: true }),
    zoneRows.length > 0 && h('div', { key: 'zones' },
      sectionHeading('Zones'),
      table(zoneColumns(app), zoneRows, { key: (zone) => zone.key, label: 'Zones' })),
    containers.length > 0 && [sectionHeading('Containers that are not served'), containers],
  ]
}

/** @param {Machine[]} all */
function machineFigures(all) {
  const processes = all.flatMap((machine) => machine.processes)
  /** @type {(role: Process['role']) => import('../lib/types.js').Kind[]} */
  const kindsOf = (role) => processes.filter((process) => process.role === role).map(({ kind }) => kind)
  return h('div', { key: 'figures', class: 'wide' }, figures('Summary', [
    countFigure('Healthy machines', all.map(({ health }) => health.kind).filter((kind) => kind !== 'unproven')),
    countFigure('Running EDS servers', kindsOf('server')),
    countFigure('Running Envoys', kindsOf('envoy')),
    countFigure('Running agents', kindsOf('agent')),
  ]))
}

/** @param {Place} place */
function searchText({ key, address = '', services, hosts }) {
  const zones = new Set([...hosts.values()].map((host) => host.tags.az))
  return [key, address, ...services, ...zones].join('\n')
}

/**
 * machineColumns leaves out the columns that would be empty.
 * @param {App} app
 * @param {Machine[]} all
 */
function machineColumns(app, all) {
  /** @type {import('../lib/types.js').Column<Machine>[]} */
  const columns = [
    ['Machine', nameCell, 'row-title'],
    ['Status', (machine) => statusCell(app, machine), 'text'],
  ]
  for (const [role, title] of processTitles) {
    const ofRole = (/** @type {Machine} */ machine) => machine.processes.filter((process) => process.role === role)
    if (all.some((machine) => ofRole(machine).length > 0)) columns.push([title, (machine) => processCell(ofRole(machine))])
  }
  columns.push(['In service', endpointCount], ['Services', serviceLinks, 'text'])
  if (all.some((machine) => machine.joined)) {
    columns.push(['Role', ({ joined }) => joined && roleCell(app.now, joined), 'wide text'])
  }
  columns.push(['', (machine) => drainButton(app, machine), 'action'])
  return columns
}

/**
 * @param {App} app
 * @returns {import('../lib/types.js').Column<Place>[]}
 */
function zoneColumns(app) {
  return [
    ['Zone', (zone) => [h('span', { class: 'quiet' }, 'zone '), h('b', {}, zone.name)]],
    ['In service', endpointCount],
    ['Services', serviceLinks, 'wide text'],
    ['Drained', (zone) => describeDrain(app.now, zone), 'wide text'],
    ['', (zone) => drainButton(app, zone), 'action'],
  ]
}

/** @param {Machine} machine */
function nameCell({ name, address }) {
  return [
    h('a', { href: link(['machines', name]), 'data-row': true }, name),
    address && h('div', { class: 'detail' }, address),
  ]
}

/**
 * @param {App} app
 * @param {Machine} machine
 */
function statusCell(app, machine) {
  const drain = describeDrain(app.now, machine)
  return [badge(machine.health.kind, machine.health.word), drain && h('div', { class: 'detail' }, `drained ${drain}`)]
}

/**
 * processCell shows the state of a machine's processes of one role, or how many of them run if there are several.
 * @param {Process[]} processes
 */
function processCell(processes) {
  if (processes.length === 0) return null
  const running = processes.filter(({ kind }) => kind === 'good')
  const { kind, word } = processes.find((process) => process.kind !== 'good') ?? processes[0]
  const text = processes.length === 1 ? word : `${running.length} of ${processes.length} running`
  return markedText(kind, text)
}

/** @type {(kind: import('../lib/types.js').Kind, text: string) => object} */
const markedText = (kind, text) =>
  h('span', { class: `count ${kind}` }, h('span', { class: `mark ${kind}`, 'aria-hidden': 'true' }, marks[kind]), ' ', text)

/** @param {Place} place */
function endpointCount(place) {
  const { served, of, kind } = healthOf(place)
  if (of === 0) return h('span', { class: 'quiet' }, 'no endpoints')
  return markedText(/** @type {import('../lib/types.js').Kind} */ (kind), `${served} of ${of}`)
}

/** @param {Place} place */
function serviceLinks({ services }) {
  const named = [...services].sort(byName).slice(0, maxNamedServices)
  const others = services.size - named.length
  return [
    withCommas(named.map((name) => h('a', { href: link(['services', name]) }, name))),
    others > 0 && h('span', { class: 'quiet phrase' }, ` +${others}`),
  ]
}

/**
 * @param {number} now
 * @param {import('../lib/machines.js').Machine} joined
 */
function roleCell(now, joined) {
  return [joined.role, joined.until && h('div', { class: 'detail' }, describeCertificate(now, joined))]
}

/**
 * @param {number} now
 * @param {import('../lib/machines.js').Machine} joined
 */
export function describeCertificate(now, { until }) {
  if (Date.parse(until) > now) return `certificate expires in ${age(now, until)}`
  return h('b', { class: 'held' }, `✕ certificate expired ${age(now, until)} ago`)
}
