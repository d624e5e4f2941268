// What became of endpoints over time: a lane for each, and the entries as text.

import { h } from '../lib/dom.js'
import { fitSpan } from '../lib/period.js'
import { choose, link } from '../lib/route.js'
import { at, seenBy } from '../lib/servers.js'
import { age, byName, count, lookOf, moment } from '../lib/words.js'
import { timeAxis } from './chart.js'

const spans = [['15m', 900], ['1h', 3600], ['6h', 21600], ['1d', 86400]]

// since are buttons for how far back a screen looks.
export const since = (app, ids, chosen) => ids.map((id) => h('button', { key: id, 'aria-pressed': String(id === chosen), onclick: () => choose(app.route, { since: id }) }, id))

// lanes draws each endpoint's states over time, and overrides and deaths as marks.
export function lanes(app, s) {
  const chosen = app.route.query.since ?? '15m'
  const { server, line } = seenBy(app)
  const answer = app.ask(at(server, `history?${new URLSearchParams({ service: s.name, since: chosen, limit: 1000 })}`))
  const list = answer.value?.history ?? []
  const ages = list.map((e) => app.now - Date.parse(e.at))
  const seconds = fitSpan(ages, 1000 * (spans.find(([id]) => id === chosen) ?? spans[0])[1]) / 1000
  const byHost = Map.groupBy(list.filter((e) => e.kind === 'endpoint'), (e) => e.host)
  const x = (at) => Math.max(0, 1000 * (1 - (app.now - Date.parse(at)) / 1000 / seconds))
  const lane = ([host, own]) => {
    const past = own.toSorted((a, b) => Date.parse(a.at) - Date.parse(b.at))
    return h('div', { key: host, class: 'lane' }, h('a', { href: link(['services', s.name, host]) }, host),
      h('svg', { viewBox: '0 0 1000 20', preserveAspectRatio: 'none', role: 'img', 'aria-label': `${host}: ${count(past.length, 'change')}` }, past.map((e, i) =>
        h('rect', { key: e.at + i, class: lookOf(e).kind, x: x(e.at), y: 3, height: 14, width: Math.max((i + 1 < past.length ? x(past[i + 1].at) : 1000) - x(e.at), 2) },
          h('title', {}, `${moment(e.at)}: ${lookOf(e).word}. ${lookOf(e).reason}`)))))
  }
  return [
    line,
    h('div', { class: 'tools' }, since(app, spans.map(([id]) => id), chosen)),
    answer.problem && h('p', { class: 'banner bad' }, answer.problem),
    list.length === 0 && answer.value && h('p', { class: 'empty' }, `Nothing changed in the last ${chosen}.`),
    h('div', { class: 'lanes' }, [...byHost].sort(([a], [b]) => byName(a, b)).slice(0, 200).map(lane),
      byHost.size > 0 && h('div', { key: 'axis', class: 'lane' }, h('span'), timeAxis(app.now - seconds * 1000, app.now))),
    entries(app, list.slice(0, 200)),
  ]
}

// wordOf names what became of an endpoint, or of something else.
const wordOf = (e) => (e.kind === 'endpoint' ? lookOf(e).word : e.state)

// entries writes history as a list, the newest first.
export function entries(app, list) {
  if (list.length === 0) return null
  return h('ul', { class: 'plain entries' }, list.map((e, i) => h('li', { key: e.at + (e.host ?? '') + i },
    h('time', { datetime: e.at, title: moment(e.at) }, age(app.now, e.at) + ' ago'), ' ', e.host && h('code', {}, e.host), ' ', h('b', {}, wordOf(e)), e.cause && `: ${e.failing ? lookOf(e).reason : e.cause}`,
    e.exposure && h('small', {}, ` ${exposure(e.exposure)}`))))
}

// exposure says how long Envoys could still send requests to what was removed.
function exposure({ clients, median_ms: median, worst = [] }) {
  const last = worst[0]
  if (clients === 1) return `acknowledged by 1 Envoy after ${median} ms`
  return `acknowledged by ${count(clients, 'Envoy')}, median ${median} ms` + (last ? `, slowest ${last.node} after ${last.ms} ms` : '')
}
