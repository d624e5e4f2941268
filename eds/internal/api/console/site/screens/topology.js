// A service as a picture: Envoys, the service, its zones, its endpoints.

import { h } from '../lib/dom.js'
import { shorten } from '../lib/longnames.js'
import { link } from '../lib/route.js'
import { listedHosts, xdsClients } from '../lib/state.js'
import { addressOf, clientName, count, lookOf } from '../lib/words.js'

const most = 24 // of a column; the rest is counted
const gap = 26

export function topology(app, s) {
  const { value } = app.ask('clients?' + new URLSearchParams({ all: true, service: s.name }), 5000)
  const envoys = [...new Set(xdsClients(value).map(clientName))]
  const zones = Map.groupBy(listedHosts(s), (host) => host.tags.az || 'no zone')
  const hosts = [...zones.values()].flat()
  const rows = Math.max(Math.min(envoys.length, most), Math.min(hosts.length, most), zones.size, 1)
  const height = rows * gap + 30
  const spread = (i, n) => 20 + ((i + 0.5) * (height - 30)) / Math.max(n, 1)
  const shownEnvoys = envoys.slice(0, most)
  const shownHosts = hosts.slice(0, most)
  const curve = (x1, y1, x2, y2, kind) => h('path', { class: 'edge ' + (kind ?? ''), d: `M${x1} ${y1}C${(x1 + x2) / 2} ${y1} ${(x1 + x2) / 2} ${y2} ${x2} ${y2}` })
  const middle = height / 2
  const names = [...zones.keys()]
  return h('div', { class: 'scroll', tabindex: '0', role: 'region', 'aria-label': 'Topology' },
    h('svg', { class: 'topology', viewBox: `0 0 900 ${height}`, role: 'img', 'aria-label': `${count(envoys.length, 'Envoy')} sending requests to ${count(hosts.length, 'endpoint')} in ${count(zones.size, 'zone')}` },
      shownEnvoys.map((_, i) => curve(190, spread(i, shownEnvoys.length), 300, middle)),
      names.map((_, i) => curve(400, middle, 500, spread(i, names.length))),
      shownHosts.map((host, i) => curve(590, spread(names.indexOf(host.tags.az || 'no zone'), names.length), 690, spread(i, shownHosts.length), lookOf(host).kind)),
      shownEnvoys.map((node, i) => h('text', { x: 185, y: spread(i, shownEnvoys.length) + 4, 'text-anchor': 'end' }, shorten(node, 25))),
      h('text', { class: 'hub', x: 350, y: middle + 4, 'text-anchor': 'middle' }, shorten(s.name, 12)),
      names.map((zone, i) => h('text', { x: 545, y: spread(i, names.length) + 4, 'text-anchor': 'middle' }, shorten(zone, 12))),
      shownHosts.map((host, i) => h('text', { x: 695, y: spread(i, shownHosts.length) + 4, class: lookOf(host).kind }, `${lookOf(host).mark} ${addressOf(host)}`))),
    hosts.length > most && h('p', {}, `${hosts.length - most} more endpoints are not shown. `, h('a', { href: link(['services', s.name]) }, 'View all endpoints')))
}
