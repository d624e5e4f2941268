// Says when traffic figures do not cover the whole fleet, or the whole last minute.

import { h } from '../lib/dom.js'
import { age, count } from '../lib/words.js'

/**
 * @param {import('../lib/types.js').App} app
 * @param {import('../lib/types.js').Overview} [overview]
 */
export function coverageNote({ state: { status }, now }, overview) {
  if (!status || !overview) return null
  const { last_minute: callers, reports_since: since, reporting_envoys: reporting = 0, services } = overview
  const lost = new Set([...status.servers.filter(({ reached }) => !reached), ...(status.unheard ?? [])].map(({ address }) => address))
  const hasFigures = Boolean(callers) || services.some(({ done }) => done)
  const reasons = [
    callers?.partial && since && `this EDS server has received reports for only ${age(now, since)}`,
    callers && reporting < status.clients.connected && `${reporting} of ${count(status.clients.connected, 'Envoy')} report their callers to this EDS server`,
    hasFigures && lost.size > 0 && `there is no response from the EDS server ${[...lost].join(', ')}`,
  ].filter(Boolean)
  return reasons.length > 0 && h('p', { key: 'coverage', class: 'quiet coverage' }, `◐ The traffic figures are partial or inexact: ${reasons.join('; ')}.`)
}
