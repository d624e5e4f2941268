// The search field above a list. Its text is kept in the address, so that a copied link shows the same rows.

import { h } from '../lib/dom.js'
import { choose } from '../lib/route.js'

/**
 * found returns the items that match the search, and a function that draws the field with further controls beside it.
 * @template T
 * @param {{ route: import('../lib/types.js').Route }} app
 * @param {T[]} items
 * @param {string} hint - what one can search by
 * @param {(item: T) => string} textOf
 * @returns {[T[], (controls?: import('../lib/types.js').Content) => object]}
 */
export function found(app, items, hint, textOf) {
  const { q = '' } = app.route.query
  const wanted = q.trim().toLowerCase()
  const matches = items.filter((item) => !wanted || textOf(item).toLowerCase().includes(wanted))
  const label = `Search by ${hint}`
  /** @param {Event & { target: HTMLInputElement }} event */
  const oninput = (event) => choose(app.route, { q: event.target.value })
  return [matches, (controls) => h('div', { key: 'search', class: 'tools' },
    h('input', { type: 'search', placeholder: label, 'aria-label': label, value: q, oninput }),
    h('span', { class: 'quiet' }, `Showing ${matches.length} of ${items.length}`),
    controls)]
}
