// Tables that stay quick with 10,000 rows: what is out of sight is not drawn.

import { h } from '../lib/dom.js'
import { fitLongNames } from '../lib/longnames.js'

const rowHeight = 44 // px, as in style.css
const most = 200 // rows that are drawn anyway
const beyond = 20 // rows drawn above and below what is seen
const mostStacked = 500 // rows

/**
 * isVirtualized reports whether a table that is not stacked draws only the rows in sight, all at the same height.
 * @param {unknown[]} rows
 */
export const isVirtualized = (rows) => rows.length > most

// table draws rows. columns are [title, cell(row), class]; key names a row.
// With stack, a phone shows each row as a list of labelled values. Such rows differ in height, so all of them are drawn.
/**
 * @template Row
 * @param {import('../lib/types.js').Column<Row>[]} columns
 * @param {Row[]} rows
 * @param {{ key: (row: Row) => string, label: string, rowClass?: (row: Row) => string, stack?: boolean }} options
 */
export function table(columns, rows, { key, label, rowClass, stack }) {
  const stacked = stack && rows.length <= mostStacked
  const hasFixedHeight = isVirtualized(rows) && !stacked
  const [from, to] = hasFixedHeight ? seen(label, rows.length) : [0, rows.length]
  const gap = (n) => n > 0 && h('tr', { 'aria-hidden': 'true', class: 'gap' }, h('td', { colspan: columns.length, style: { height: n * rowHeight + 'px' } }))
  return h('div', { class: 'scroll', tabindex: '0', role: 'region', 'aria-label': label },
    h('table', { class: stacked ? 'stacked' : undefined, 'aria-label': label, 'aria-rowcount': rows.length + 1, 'data-table': label },
      h('thead', {}, h('tr', {}, columns.map(([title, , kind]) => h('th', { scope: 'col', class: kind }, title)))),
      h('tbody', {},
        gap(from),
        rows.slice(from, to).map((row) => h('tr', { key: key(row), class: rowClass?.(row) }, columns.map(([title, cell, kind]) => h('td', { class: kind, 'data-label': stacked ? title : undefined }, fitLongNames(cell(row), hasFixedHeight))))),
        gap(rows.length - to))))
}

// seen says which rows are in sight.
function seen(label, n) {
  const top = document.querySelector(`table[data-table="${CSS.escape(label)}"] tbody`)?.getBoundingClientRect().top ?? 0
  const first = Math.floor(-top / rowHeight)
  const from = Math.min(Math.max(first - beyond, 0), n)
  return [from, Math.min(from + Math.ceil(innerHeight / rowHeight) + 2 * beyond, n)]
}
