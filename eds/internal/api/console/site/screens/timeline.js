// The morning after: outages of services, failures of Envoys, and what operators changed before and during them.

import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { at, seenBy } from '../lib/servers.js'
import { age, byName, count, moment } from '../lib/words.js'
import { timeAxis } from './chart.js'
import { since } from './history.js'

const spans = [['1h', 1], ['8h', 8], ['24h', 24]]

/** @typedef {{ service: string, begin: string, end?: string, cause: string, failed: number, estimated?: number, partial?: boolean }} Outage */
/** @typedef {{ at: string, service?: string, text: string, actor?: string, reason?: string }} Mark */
/** @typedef {{ at: string, envoy: string, state: string, cause: string }} EnvoyChange */

export function timeline(app) {
  const [span, hours] = spans.find(([id]) => id === app.route.query.since) ?? spans[1]
  const { server, line } = seenBy(app)
  const { value, problem } = app.ask(at(server, 'timeline?' + new URLSearchParams({ since: span })))
  const { outages = [], marks = [], envoys = [] } = value ?? {}
  const x = (when) => Math.min(Math.max(1000 * (1 - (app.now - Date.parse(when)) / 3_600_000 / hours), 0), 1000)
  const lanes = [...Map.groupBy(outages, (o) => o.service)].sort(([a], [b]) => byName(a, b)).slice(0, 100)
  const all = [...outages.map((o) => [o.begin, o.service, outage(app, o)]), ...marks.map((m) => [m.at, m.service, mark(m)]),
    ...envoys.map((e) => [e.at, '', envoyChange(e)])]
    .sort(([a], [b]) => Date.parse(b) - Date.parse(a)).slice(0, 500)
  return [
    h('h1', {}, 'Timeline'), line,
    h('div', { class: 'tools' }, since(app, spans.map(([id]) => id), span),
      value && h('span', { class: 'quiet' }, `${summarize(outages)}, ${count(marks.length, 'change')} by operators`)),
    problem && h('p', { class: 'banner bad' }, problem),
    value && all.length === 0 && h('p', { class: 'empty' }, `There were no outages or operator changes in the last ${span}.`),
    all.length > 0 && h('div', { class: 'lanes' },
      lane('', '', timeAxis(app.now - hours * 3_600_000, app.now)),
      lane('', 'Operator changes', strip(`${count(marks.length, 'change')} by operators`, marks.map((m, i) => h('rect', { key: m.at + i, class: 'out', x: x(m.at), y: 2, width: 3, height: 16 }, h('title', {}, `${moment(m.at)}: ${m.text}`))))),
      envoys.length > 0 && lane(link(['envoys']), 'Envoys', strip(count(envoys.length, 'change'), envoys.map((e, i) =>
        h('rect', { key: e.at + i, class: e.state === 'up' ? 'good' : 'bad', x: x(e.at), y: 2, width: 3, height: 16 }, h('title', {}, `${moment(e.at)}: ${e.envoy}: ${e.cause}`))))),
      lanes.map(([name, own]) => lane(link(['services', name], { tab: 'history' }), name, strip(`${name}: ${summarize(own)}`, own.map((o) =>
        h('rect', { key: o.begin, class: o.partial ? 'held' : 'bad', x: x(o.begin), y: 4, height: 12, width: Math.max((o.end ? x(o.end) : 1000) - x(o.begin), 3) }, h('title', {}, `${moment(o.begin)}: ${o.cause}`))))))),
    h('ul', { class: 'plain entries' }, all.map(([at, service, text], i) => h('li', { key: at + i }, h('time', { datetime: at, title: moment(at) }, moment(at).slice(5, 19)), ' ',
      service && h('a', { href: link(['services', service]) }, service), ' ', text))),
  ]
}

const lane = (href, name, content) => h('div', { key: name, class: 'lane' }, href ? h('a', { href }, name) : h('span', { class: 'quiet' }, name), content)
const strip = (label, content) => h('svg', { viewBox: '0 0 1000 20', preserveAspectRatio: 'none', role: 'img', 'aria-label': label }, content)

/** @param {Outage} o */
function outage(app, o) {
  const lasted = o.end ? age(Date.parse(o.end), o.begin) : `${age(app.now, o.begin)} so far`
  const estimated = o.estimated ?? 0
  const attempts = o.failed > estimated && `, ${count(o.failed - estimated, 'failed attempt')}`
  const unserved = estimated > 0 && `, about ${count(estimated, 'request')} found no endpoint`
  const heading = o.partial ? h('b', { class: 'held' }, '◐ some attempts failed for ', lasted) : h('b', { class: 'bad' }, '✕ outage for ', lasted)
  return [heading, attempts, unserved, `: ${o.cause}`]
}

/**
 * summarize counts the outages apart from the periods in which only some attempts failed.
 * @param {Outage[]} list
 */
function summarize(list) {
  const partial = list.filter((o) => o.partial).length
  const outages = count(list.length - partial, 'outage')
  return partial > 0 ? `${outages}, ${count(partial, 'period')} with failed attempts` : outages
}

/** @param {EnvoyChange} e */
function envoyChange(e) {
  const heading = e.state === 'up' ? h('b', { class: 'good' }, `✓ Envoy ${e.envoy} recovered`) : h('b', { class: 'bad' }, `✕ Envoy ${e.envoy} ${e.state}`)
  return [heading, `: ${e.cause}`]
}

/** @param {Mark} m */
const mark = (m) => ['⊘ ', m.text, m.actor && ` by ${m.actor}`, m.reason && `: ${m.reason}`]
