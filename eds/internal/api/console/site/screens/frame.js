// What surrounds each screen: navigation, the verdict, whether what is shown is true right now, dialogs, keys.

import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { verdictOf } from '../lib/verdict.js'
import { age } from '../lib/words.js'
import { overview } from './overview.js'

const tabs = [
  ['', 'Overview', 'o'], ['services', 'Services', 's'], ['places', 'Machines', 'm'], ['routes', 'Routes', 'r'], ['envoys', 'Envoys', 'e'], ['pool', 'Pool', 'p'],
  ['overrides', 'Overrides', 'v'], ['timeline', 'Timeline', 'l'], ['audit', 'Audit', 'a'], ['events', 'Events', 't'],
]

const none = () => h('p', { class: 'empty' }, 'This page does not exist.')
const loading = () => h('p', { class: 'empty' }, 'Loading…')

const screenOf = (app) => (app.route.path.length === 0 ? overview : app.screens ? (app.screens.screenOf(app.route) ?? none) : loading)

// show scrolls to the current tab, which a narrow window hides, once it is on the page. It is one
// function for all: a ref that differs each time would take the reader back at each drawing.
const show = (tab) => requestAnimationFrame(() => tab.scrollIntoView({ block: 'nearest', inline: 'nearest' }))

// frame draws the whole page.
export function frame(app) {
  const first = app.route.path[0] ?? ''
  const read = app.need('status', 1500)
  const verdict = verdictOf(app.state)
  return [
    h('header', { class: 'top' },
      h('a', { class: 'brand', href: link([]) }, 'rollcall'),
      first && ['bad', 'old'].includes(verdict.kind) && h('a', { class: 'pill ' + verdict.kind, href: link([]) }, `${verdict.mark} ${verdict.text}`),
      h('nav', { 'aria-label': 'Screens' },
        tabs.map(([path, title]) => h('a', { key: title, href: link(path ? [path] : []), 'aria-current': path === first ? 'page' : undefined, ref: path === first ? show : undefined }, title)),
        h('a', { key: 'api', href: 'api' }, 'API')),
      h('button', { class: 'quiet', title: 'Keyboard shortcuts (?)', 'aria-label': 'Keyboard shortcuts', onclick: () => app.screens && app.open(app.screens.keys) }, '?')),
    truth(app, read),
    h('p', { key: 'news', class: 'unseen', role: 'status' }, app.state.news),
    app.problem && h('p', { class: 'banner bad', role: 'alert' }, app.problem),
    h('main', { key: app.route.path.join('/') || 'overview', id: 'main', tabindex: '-1' }, screenOf(app)(app)),
    app.dialog && app.dialog(app),
  ]
}

// truth says in which way what is shown may be out of date or incomplete. It is empty when all is well.
function truth({ state, now }, read) {
  const { link, status } = state
  const said = []
  if (!link.live && link.why) {
    said.push(['stale', `Connection lost: ${link.why}. This page shows data from ${age(now, new Date(link.since))} ago, and is reconnecting.`, elsewhere(status)])
  } else if (state.unread && read.problem) {
    said.push(['stale', `Cannot refresh the status: ${read.problem}. The problems shown are from ${age(now, new Date(read.known))} ago.`])
  }
  if (status && !status.settled) said.push(['unsettled', 'This EDS server has just started and is still discovering the fleet. Envoys keep their current endpoints.'])
  if (status?.isolated) said.push(['isolated', 'This EDS server cannot reach any endpoint and may be cut off from the network. It is keeping all endpoints in service.'])
  return h('div', { class: 'truth', role: 'status', 'aria-live': 'polite' }, said.map(([kind, text, more]) => h('p', { key: kind, class: 'banner ' + kind }, text, more)))
}

// elsewhere links to the same screen at the other EDS servers, which know the fleet while this one is away.
function elsewhere(status) {
  const others = (status?.servers ?? []).filter((s) => s.api)
  return others.length > 0 && [' Open this page on another EDS server: ', others.map((s, i) => [i > 0 && ', ', h('a', { href: `${location.protocol}//${s.api}/${location.hash}` }, s.api)]), '.']
}

// Keys work wherever no text is being written.
addEventListener('keydown', (e) => {
  if (e.target.closest('input, select, textarea, dialog') || e.ctrlKey || e.metaKey || e.altKey) return
  const tab = tabs.find(([, , key]) => key === e.key)
  if (tab) location.hash = link(tab[0] ? [tab[0]] : [])
  else if (e.key === '/') document.querySelector('input[type=search]')?.focus()
  else if (e.key === '?') document.querySelector('header button')?.click()
  else if (e.key === 'j' || e.key === 'k') step(e.key === 'j' ? 1 : -1)
  else return
  e.preventDefault()
})

// step moves the focus from row to row.
function step(by) {
  const rows = [...document.querySelectorAll('main tbody a[data-row]')]
  const at = rows.indexOf(document.activeElement)
  rows[Math.min(Math.max(at + by, 0), rows.length - 1)]?.focus()
}
