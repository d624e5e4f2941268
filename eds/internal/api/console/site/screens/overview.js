// The Overview: whether anything is wrong, and what to do about it. The figures and tables below that are in summary.js,
// which loads later, so that the verdict appears quickly on a slow line.

import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { explained, verdictOf } from '../lib/verdict.js'
import { count } from '../lib/words.js'
import { noteList, problemList } from './findings.js'

/** @param {import('../lib/types.js').App} app */
export function overview(app) {
  const { status } = app.state
  if (!status) return headline(app.state)
  const summary = app.screens?.fleetSummary(app, status)
  return [
    headline(app.state, summary?.caveat),
    problemList(app, [...status.problems, ...explained(status)]),
    h('div', { key: 'summary' }, summary?.content),
    noteList(app, status),
  ]
}

/** @type {(state: import('../lib/types.js').State, caveat?: string) => object} */
function headline(state, caveat) {
  const { kind, mark, text } = verdictOf(state, caveat)
  return h('div', { key: 'headline', class: 'headline' },
    h('h1', { class: kind },
      mark && h('span', { class: `verdict-mark ${kind}` }, mark), ' ',
      kind === 'old' ? `Last known: ${text}` : text),
    state.status && h('p', { class: 'quiet' }, fleetFacts(state.status)))
}

/** @param {import('../lib/types.js').Status} status */
function fleetFacts({ clients, servers, overrides, unheard = [] }) {
  let envoys = count(clients.connected, 'Envoy')
  if (unheard.length > 0 || servers.some((server) => !server.reached)) { // Each EDS server counts only its own Envoys.
    envoys = clients.connected > 0 ? `At least ${envoys}` : 'An unknown number of Envoys'
  }
  return [
    h('a', { href: link(['envoys']) }, envoys), ', ',
    h('a', { href: link(['pool']) }, count(servers.length + 1, 'EDS server')),
    overrides.in_force > 0 && [' · ', h('a', { href: link(['overrides']) }, count(overrides.in_force, 'override'))],
    unheard.length > 0 && ` · no response from ${unheard.map((server) => server.address).join(', ')}`,
  ]
}
