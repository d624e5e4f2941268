// What surrounds every screen: the navigation, warnings that the page is out of date, dialogs and keyboard shortcuts.

import { h } from '../lib/dom.js'
import { verdictOf } from '../lib/verdict.js'
import { age } from '../lib/words.js'
import { addressOfPage, pages, sidebar, subpageTabs } from './navigation.js'
import { overview } from './overview.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Content} Content */

/**
 * frame draws the whole page.
 * @param {App} app
 */
export function frame(app) {
  const verdictAnswer = app.need('status', 1500)
  const screen = drawSafely('page', () => currentScreen(app))
  const outdated = app.outdated() // This comes after the screen, which has now asked for all that it shows.
  const isStale = outdated || verdictOf(app.state).kind === 'old'
  const { dialog } = app
  return [
    sidebar(app),
    warnings(app, verdictAnswer, outdated),
    subpageTabs(app),
    h('p', { key: 'news', class: 'unseen', role: 'status' }, app.state.news),
    h('main', { key: app.route.path.join('/') || 'overview', id: 'main', class: isStale && 'stale', tabindex: '-1' }, screen),
    dialog && drawSafely('dialog', () => dialog(app)),
  ]
}

/**
 * drawSafely replaces a part that fails with a message. The whole page would otherwise freeze, and go on looking current.
 * @param {string} part
 * @param {() => Content} draw
 */
function drawSafely(part, draw) {
  try {
    return draw()
  } catch (err) {
    reportError(err)
    return h('p', { key: `failed ${part}`, class: 'banner bad', role: 'alert' }, `This ${part} cannot be shown, because of an error in the console: ${err}`)
  }
}

/** @param {App} app */
function currentScreen(app) {
  if (app.route.path.length === 0) return overview(app)
  if (!app.screens) return h('p', { class: 'empty' }, 'Loading…')
  const screen = app.screens.screenOf(app.route)
  return screen ? screen(app) : h('p', { class: 'empty' }, 'This page does not exist.')
}

/**
 * warnings says why the page may be out of date or incomplete. The element is there even if it is empty,
 * because screen readers announce only changes to an existing live region.
 * @param {App} app
 * @param {import('../lib/types.js').Answer<unknown>} verdictAnswer
 * @param {import('../lib/types.js').Answer<unknown>} [outdated]
 */
function warnings({ state, now, problem }, verdictAnswer, outdated) {
  const { link, status } = state
  /** @type {(kind: string, ...content: Content[]) => object} */
  const banner = (kind, ...content) => h('p', { key: kind, class: `banner ${kind}` }, content)
  const banners = []
  if (!link.live && link.why) {
    const dataAge = age(now, new Date(link.since))
    banners.push(banner('stale',
      `Connection lost: ${link.why}. This page shows data from ${dataAge} ago, and is reconnecting.`,
      linksToOtherServers(status)))
  } else if (state.unread && verdictAnswer.problem) {
    const dataAge = age(now, new Date(verdictAnswer.known ?? now))
    banners.push(banner('stale',
      `Cannot refresh the status: ${verdictAnswer.problem}. The problems shown are from ${dataAge} ago.`))
  } else if (outdated) {
    banners.push(banner('stale', `Cannot refresh a part of this page: ${outdated.problem}.`,
      outdated.known !== undefined && ` That part is from ${age(now, new Date(outdated.known))} ago.`))
  }
  if (problem) banners.push(banner('bad', problem))
  if (status && !status.settled) {
    banners.push(banner('unsettled',
      'This EDS server has just started and is still discovering the fleet. Envoys keep their current endpoints.'))
  }
  if (status?.isolated) {
    banners.push(banner('isolated',
      'This EDS server cannot reach any endpoint and may be cut off from the network. ',
      'It is keeping all endpoints in service.'))
  }
  return h('div', { key: 'truth', class: 'truth', role: 'status', 'aria-live': 'polite' }, banners)
}

/** @param {import('../lib/types.js').Status | null} status */
function linksToOtherServers(status) {
  const links = (status?.servers ?? [])
    .filter((server) => server.api)
    .map(({ api }, i) => [i > 0 && ', ', h('a', { href: `${location.protocol}//${api}/${location.hash}` }, api)])
  return links.length > 0 && [' Open this page on another EDS server: ', links, '.']
}

/** @param {string} selector */
const findElements = (selector) => /** @type {HTMLElement[]} */ ([...document.querySelectorAll(selector)])

/** @param {number} step - 1 for the next row, or -1 for the previous row */
function focusRow(step) {
  const rows = findElements('main tbody a[data-row]')
  const focused = rows.findIndex((row) => row === document.activeElement)
  rows[Math.min(Math.max(focused + step, 0), rows.length - 1)]?.focus()
}

/** @type {Map<string, () => void>} */
const shortcuts = new Map([
  ['/', () => findElements('input[type=search]')[0]?.focus()],
  ['?', () => findElements('#shortcuts')[0]?.click()],
  ['j', () => focusRow(1)],
  ['k', () => focusRow(-1)],
])
for (const page of pages) shortcuts.set(page.key, () => location.assign(addressOfPage(page)))

addEventListener('keydown', (event) => {
  const isTyping = event.target instanceof Element && event.target.closest('input, select, textarea, dialog')
  const hasModifier = event.ctrlKey || event.metaKey || event.altKey
  const run = shortcuts.get(event.key)
  if (isTyping || hasModifier || !run) return
  event.preventDefault()
  run()
})
