// Sites: whether each public host name works at each of its addresses, where it leads, and when its certificate renews.

import { h } from '../lib/dom.js'
import { healthOfSite, rowClassOf, worstFirst } from '../lib/health.js'
import { link } from '../lib/route.js'
import { age, moment } from '../lib/words.js'
import { badge, countFigure, figures, marks, nextSteps, pageHeading, withCommas } from './blocks.js'
import { found } from './search.js'
import { table } from './table.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Site} Site */
/** @typedef {import('../lib/types.js').SiteAddress} SiteAddress */
/** @typedef {import('./certificates.js').Certificate} Certificate */
/** @typedef {Map<string, Certificate | undefined>} Certificates - by host */
/** @typedef {Site & { name: string, health: import('../lib/health.js').Health }} Row */

/**
 * siteRows returns the fleet's sites, the worst first.
 * @param {App} app
 */
export function siteRows(app) {
  const { value, problem } = /** @type {import('../lib/types.js').Answer<{ sites: Site[] }>} */ (app.ask('sites', 5000))
  const callers = callersByService(app)
  const rows = (value?.sites ?? []).map((site) =>
    ({ ...site, name: site.host, health: healthOfSite(app.state.status, site, callers) }))
  return { rows: rows.sort(worstFirst), isLoaded: Boolean(value), problem }
}

/** @param {App} app */
function callersByService(app) {
  /** @type {import('../lib/types.js').Answer<import('../lib/types.js').Overview>} */
  const { value } = app.ask('overview', 5000)
  return new Map((value?.services ?? []).map((service) => [service.name, service.last_minute]))
}

/** @param {App} app */
export function sites(app) {
  const { rows, isLoaded, problem } = siteRows(app)
  const certificates = certificatesByHost(app)
  const [matches, searchField] = found(app, rows, 'host, service or address', (row) =>
    [row.host, ...row.services, ...row.addresses.flatMap(({ address, machine }) => [address, machine])].join('\n'))
  return [
    pageHeading('Sites', 'Public host names, as this EDS server reaches them at each address in DNS.'),
    problem && h('p', { class: 'banner bad' }, problem),
    isLoaded && rows.length === 0 && noSites(),
    rows.length > 0 && [
      siteFigures(app.now, rows, certificates),
      searchField(),
      table(columns(app, certificates), matches, { key: (row) => row.host, label: 'Sites', rowClass: rowClassOf, stack: true }),
    ],
  ]
}

function noSites() {
  const explanation = [
    'A site is a public host name that leads to a service. Internal names are among the ',
    h('a', { href: link(['routes']) }, 'routes'), '.',
  ]
  return nextSteps('This fleet has no sites', explanation, [{
    title: 'Route a host name to a service',
    text: 'Use a name whose DNS records point to the machines that run your Envoys.',
    command: 'rollcall route set shop.example.org shop',
  }])
}

/**
 * @param {number} now
 * @param {Row[]} rows
 * @param {Certificates} certificates
 */
function siteFigures(now, rows, certificates) {
  const addresses = rows.flatMap((row) => row.addresses)
  const upcoming = [...certificates]
    .map(([host, certificate]) => ({ host, at: certificate?.next_order ?? '' }))
    .filter(({ at }) => Date.parse(at) > now)
  const [next] = upcoming.sort((a, b) => Date.parse(a.at) - Date.parse(b.at))
  return h('div', { key: 'figures', class: 'wide' }, figures('Summary', [
    // Of a site that is not watched, it is not known whether it works.
    countFigure('Working sites', rows.map(({ health }) => health.kind).filter((kind) => kind !== 'unproven')),
    countFigure('Passing address checks', addresses.map(kindOfAddress)),
    next && { label: 'Next certificate renewal', value: `in ${age(now, next.at)}`, detail: next.host },
  ]))
}

/**
 * @param {App} app
 * @param {Certificates} certificates
 * @returns {import('../lib/types.js').Column<Row>[]}
 */
function columns(app, certificates) {
  /** @type {import('../lib/types.js').Column<Row>[]} */
  const list = [
    ['Site', (row) => h('span', { class: 'name' }, row.host), 'row-title'],
    ['Status', ({ health }) => [badge(health.kind, health.word), health.reason && detail(health.reason)], 'text'],
    ['Addresses', (row) => addressList(app, row), 'text'],
    ['Service', (row) => withCommas(row.services.map(serviceLink)), 'text'],
  ]
  if (certificates.size > 0) list.push(['Certificate', (row) => renewal(app.now, certificates.get(row.host)), 'text'])
  return list
}

/** @param {string} text */
const detail = (text) => h('div', { class: 'detail' }, text)

/** @type {(name: string, index: number) => object} */
const serviceLink = (name, index) => h('a', { href: link(['services', name]), 'data-row': index === 0 }, name)

/**
 * certificatesByHost reads the routes, because GET /certificates is an error in a fleet without automatic certificates.
 * @param {App} app
 */
function certificatesByHost(app) {
  /** @type {import('../lib/types.js').Answer<{ routes: { host: string, certificate?: Certificate }[] }>} */
  const { value } = app.ask('routes')
  const routes = (value?.routes ?? []).filter((route) => route.certificate)
  return new Map(routes.map((route) => [route.host, route.certificate]))
}

/**
 * renewal says when an automatic certificate renews, or what keeps it from doing so.
 * @param {number} now
 * @param {Certificate} [certificate]
 */
function renewal(now, certificate) {
  if (!certificate) return null
  const { expires, next_order: nextOrder, last_error: lastError } = certificate
  if (!nextOrder) return 'Not used'
  const error = lastError && detail(lastError)
  if (!expires) return ['None yet', error]
  if (Date.parse(expires) <= now) return [h('b', { class: 'bad' }, `Expired ${age(now, expires)} ago`), error]

  let summary = Date.parse(nextOrder) > now ? `Renews in ${age(now, nextOrder)}` : 'Renewing now'
  if (lastError) summary = 'Renewal failed'
  return [
    h('span', { class: lastError ? 'count held' : 'phrase', title: moment(nextOrder) }, summary),
    detail(`valid for ${age(now, expires)}`),
    error,
  ]
}

/**
 * @param {SiteAddress} address
 * @returns {import('../lib/types.js').Kind}
 */
function kindOfAddress({ state }) {
  if (state === 'up') return 'good'
  return state === 'down' ? 'bad' : 'unproven'
}

/**
 * addressState describes the checks of a site at one address.
 * @param {number} now
 * @param {SiteAddress} address
 */
export function addressState(now, address) {
  let word = 'Not watched'
  if (address.state === 'up') word = 'Up'
  if (address.state === 'down') word = `Down for ${age(now, address.since)}`
  return { kind: kindOfAddress(address), word, reason: address.reason }
}

/**
 * @param {App} app
 * @param {Site} site
 */
function addressList(app, { addresses }) {
  return addresses.length > 0 && h('ul', { class: 'lines' }, addresses.map((address) => {
    const { kind, word, reason } = addressState(app.now, address)
    return h('li', { key: address.address },
      h('span', { class: `mark ${kind}`, role: 'img', 'aria-label': word }, marks[kind]), ' ', address.address, ' ',
      address.machine && h('a', { class: 'quiet', href: link(['machines', address.machine]) }, address.machine),
      kind !== 'good' && detail([word, reason].filter(Boolean).join(': ')))
  }))
}

/**
 * siteTiles returns the short form of the sites, for the Overview.
 * @param {Row[]} rows
 */
export function siteTiles(rows) {
  return h('ul', { class: 'tiles', 'aria-label': 'Sites' }, rows.map(({ host, health, addresses }) => {
    const up = addresses.filter((address) => address.state === 'up').length
    const reachable = up < addresses.length ? `${up} of ${addresses.length} addresses` : `${up} ${up === 1 ? 'address' : 'addresses'}`
    return h('li', { key: host }, h('a', { class: `tile ${health.kind}`, href: link(['sites'], { q: host }) },
      h('b', {}, host),
      badge(health.kind, health.word),
      addresses.length > 0 && h('small', { title: 'The addresses at which an Envoy serves the site' }, reachable)))
  }))
}
