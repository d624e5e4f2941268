// Envoys, guards and history are one EDS server's. What only another server knows is asked through
// this one.

import { h } from './dom.js'
import { withQuery } from './route.js'

// others lists the EDS servers that answer, without the one that the page came from.
export const others = (state) => (state.status?.servers ?? []).filter((s) => s.reached)

// at is the path by which this server asks another one.
export const at = (server, path) => (server ? `servers/${server.id}/${path}` : path)

// seenBy says whose knowledge a list is, and switches to the others. The choice is in the address.
export function seenBy(app) {
  const servers = others(app.state)
  const chosen = servers.find((s) => s.id === app.route.query.at)
  const own = app.state.status?.gossip ?? 'this server'
  const name = chosen?.address ?? own
  return {
    server: chosen,
    line: h('p', { class: 'quiet' }, `Data from EDS server ${name}.`, servers.length > 0 && [' Switch to: ',
      [undefined, ...servers].filter((s) => s !== chosen).map((s) => [h('a', { key: s?.id ?? 'own', href: withQuery(app.route, { at: s?.id ?? '' }) }, s?.address ?? own), ' '])]),
  }
}
