// The verdict on the whole pool, as every EDS server has it at GET /verdict: what is wrong by its causes, in a
// sentence, in the title of the tab, and as what is new. Pure functions.

import { count, figure, percent } from './words.js'

/** @typedef {{ kind: string, service?: string, name?: string, because?: string, text: string, command?: string, seen_by?: string[] }} Finding */
/** @typedef {Finding & { follows: Finding[] }} Cause */

// idOf is how because names a finding.
export const idOf = (/** @type {Pick<Finding, 'kind' | 'service' | 'name'>} */ f) => [f.kind, f.service, f.name].filter(Boolean).join(' ')

/**
 * causesOf lists problems in their order, each with what follows from it. One whose cause is not listed is a cause itself.
 * @param {Finding[]} problems
 * @returns {Cause[]}
 */
export function causesOf(problems) {
  const all = new Map(problems.map((p) => [idOf(p), p]))
  const causes = new Map()
  const causeOf = (p) => {
    for (const seen = new Set(); all.has(p.because) && !seen.has(p); p = all.get(p.because)) seen.add(p)
    return p
  }
  for (const p of problems) {
    const cause = causeOf(p)
    if (!causes.has(cause)) causes.set(cause, { ...cause, follows: [] })
    if (cause !== p) causes.get(cause).follows.push(p)
  }
  return [...causes.values()]
}

// explained are the notes that follow from a problem: they are shown with it.
export const explained = ({ problems, notes }) => notes.filter((n) => problems.some((p) => idOf(p) === n.because))

// verdictOf says in a word or two how the pool is. It is old once the connection was lost, or it cannot be read.
// caveat is what the page knows besides, and what rules out that all is well.
export function verdictOf({ status, link, unread }, caveat = '') {
  if (!status) return { kind: 'none', mark: '', text: 'Loading…' }
  const n = causesOf(status.problems).length
  const but = (status.endpoints_down && 'some endpoints are down') || (status.settled === false && 'the fleet is not fully known yet') || caveat
  const said = n ? { kind: 'bad', mark: '✕', text: count(n, 'problem') }
    : but ? { kind: 'held', mark: '!', text: `No problems, but ${but}` }
      : status.services.known ? { kind: 'good', mark: '✓', text: 'All is well' } : { kind: 'none', mark: '', text: 'No services yet' }
  return (link.live || !link.why) && !unread ? said : { ...said, kind: 'old', mark: '?', old: true }
}

// requestsOf says how many requests the pool has, and how many of them fail.
export function requestsOf(status) {
  const { per_s: perSecond, failed } = status?.requests ?? {}
  if (!perSecond) return []
  return [`${figure(perSecond)} requests/s`, failed > 0 && `${percent(failed)} failed attempts`].filter(Boolean)
}

// titleOf is the title of the tab: its beginning is all that many tabs have room for.
export function titleOf(state) {
  const { mark, text, old } = verdictOf(state)
  if (!state.status) return 'rollcall'
  const requests = requestsOf(state.status).join(', ').replace(' requests/s', '/s')
  return [`${mark} ${old ? 'no connection' : text}`.trim(), !old && requests, 'rollcall'].filter(Boolean).join(' · ')
}

// newsOf says to those who do not see the page what has changed for the worse, or that all is well again; '' for neither.
export function newsOf(before, after) {
  if (!before) return ''
  const known = new Set(before.problems.map(idOf))
  const fresh = causesOf(after.problems).filter((p) => !known.has(idOf(p)))
  if (fresh.length > 0) return `New: ${fresh.slice(0, 3).map((p) => p.text).join('. ')}${fresh.length > 3 ? `. And ${fresh.length - 3} more` : ''}`
  return before.problems.length > 0 && after.problems.length === 0 ? (after.endpoints_down ? 'No problems remain, but some endpoints are down' : 'All is well again') : ''
}
