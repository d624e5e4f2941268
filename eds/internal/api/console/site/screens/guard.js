// Releasing a service's guard. Each EDS server has its own guard, so the dialog reads and releases them all.

import { readBasis } from '../lib/basis.js'
import { h } from '../lib/dom.js'
import { at } from '../lib/servers.js'
import { age, count } from '../lib/words.js'
import { commandOf } from './commands.js'
import { plan } from './plan.js'

/** @typedef {{ hosts: string[], until?: string, served: { before: number, after: number } }} Guard */

/** @param {Guard} guard */
const factsOf = ({ hosts, served }) => [`The guard keeps ${hosts.join(', ')} in service, and a release would leave ${served.after}`]

/**
 * @param {import('../lib/types.js').App} app
 * @param {string} name
 */
export function releaseGuard(app, name) {
  /** @type {import('./fields.js').Form} */
  const form = {}
  const path = 'guards/' + encodeURIComponent(name)
  /** @type {import('../lib/writes.js').Write[]} */
  let releases = []
  /** @type {string[]} */
  let unreachable = []
  const load = async () => {
    const { servers = [], unheard = [] } = app.state.status ?? {}
    const remote = servers.map(async (server) => {
      const write = { method: 'DELETE', path: at(server, path), server: server.address, cannotWait: true }
      return { ...write, basis: server.reached ? await readBasis(write.path, factsOf).catch(() => undefined) : undefined }
    })
    // This server comes last, so that its wait for the Envoys can succeed.
    const own = { method: 'DELETE', path, server: '', basis: await readBasis(path, factsOf) }
    const all = [...await Promise.all(remote), own]
    unreachable = [...new Set([...all.filter(({ basis }) => !basis).map(({ server }) => server), ...unheard.map(({ address }) => address)])]
    releases = all.flatMap(({ basis, ...write }) => (basis?.value ? [{ ...write, basis }] : []))
    if (releases.length === 0) throw new Error('no EDS server that responds has a guard for this service')
  }
  plan(app, {
    title: () => `Release the guard of ${name}`,
    load,
    does: () => 'Release',
    fields: () => [
      h('p', {}, 'Many endpoints stopped responding at once. A network fault is more likely than that many crashes, so the guard ',
        'keeps them in service until they respond again or its time is up.'),
      h('p', {}, 'Release it only if those endpoints are dead, and the others can take their traffic.'),
    ],
    expected: () => [
      releases.map(({ basis, server }) => describeRelease(app.now, basis.value, server)),
      unreachable.map((address) => h('p', { class: 'banner held' },
        `The EDS server ${address} does not respond, so its guard stays. Release it again when that server is back.`)),
    ],
    writes: () => releases.map((write) => ({ ...write, query: { reason: form.reason } })),
    command: () => commandOf({}, ['guards', 'release', name]),
  }, form)
}

/** @type {(now: number, guard: Guard, server?: string) => object} */
function describeRelease(now, { hosts, until, served }, server) {
  return h('p', { class: served.after === 0 ? 'preview bad' : 'preview' },
    server && `At the EDS server ${server}: `,
    h('b', {}, `${hosts.length} of ${count(served.before, 'endpoint')}`),
    ` will be taken out of service: ${hosts.slice(0, 10).join(', ')}${hosts.length > 10 ? ' …' : '.'}`,
    until && ` Otherwise the guard ends in ${age(now, until)} at the latest.`,
    served.after === 0 && h('strong', {}, ' No endpoints will remain, so every request to this service will fail.'))
}
