// Tests of lib/state.js, which run in a browser. run returns what failed.

import { apply, empty, linked, load, tally, xdsClients } from '../site/lib/state.js'
import { consequence } from '../site/lib/change.js'
import { aboutOf, failing, lookOf, ofProcess, overrideOf, placeOf } from '../site/lib/words.js'

const host = (port, more) => ({ ip_address: '10.0.0.1', port, id: 'id' + port, state: 'healthy', served: true, tags: { az: 'a' }, acked: { have: 1, of: 1 }, ...more })
const web = load(load(empty, 'services', { web: { mode: 'auto', hosts: [host(1), host(2)] }, api: { mode: 'auto', hosts: [host(3)] } }), 'gone', new Set())
const endpoint = (data) => ({ id: '1-1', kind: 'endpoint', data: { service: 'web', ip_address: '10.0.0.1', state: 'healthy', served: true, load_balancing_weight: 1, ...data } })
const served = (state, name = 'web') => `${tally(state.services.get(name)).served} of ${tally(state.services.get(name)).of}`

const tests = {
  'an endpoint that dies is no longer counted as served, and keeps its tags': (is) => {
    const next = apply(web, endpoint({ change: 'changed', port: 2, id: 'id2', state: 'dead', served: false, cause: 'its port refuses' }), 5000)
    is(served(next), '1 of 2')
    is(next.services.get('web').hosts[1].tags.az, 'a')
    is(next.services.get('web').hosts[1].since, '1970-01-01T00:00:05.000Z')
  },
  'an endpoint that leaves service has no acknowledgements until they are read again': (is) => {
    const ackedAfter = (served) => apply(web, endpoint({ change: 'changed', port: 2, id: 'id2', served }), 0).services.get('web').hosts[1].acked.have
    is(ackedAfter(false), 0)
    is(ackedAfter(true), 1)
  },
  'an event leaves the state before it, and other services, as they are': (is) => {
    const next = apply(web, endpoint({ change: 'removed', port: 1, id: 'id1' }), 0)
    is(served(web), '2 of 2')
    is(served(next), '1 of 1')
    is(next.services.get('api') === web.services.get('api'), true)
  },
  'an endpoint joins in the order of addresses, and may found a service': (is) => {
    const next = apply(apply(web, endpoint({ change: 'added', port: 10, id: 'id10' }), 0), endpoint({ change: 'added', port: 9, id: 'id9' }), 0)
    is(next.services.get('web').hosts.map((h) => h.port).join(), '1,2,9,10')
    is(served(apply(web, endpoint({ change: 'added', service: 'new', port: 1 }), 0), 'new'), '1 of 1')
  },
  'a change that leaves a group of a split without endpoints says what fails': (is) => {
    is(failing({ hosts: [], split: { groups: [] } }), '')
    is(failing({ split: { dropped: 95 } }), ' 95% of the requests will fail, because a group in the split has no endpoints left.')
  },
  'a person is asked before requests fail': (is) => {
    const left = (before, after, more) => ({ service: 'web', served: { before, after }, ...more })
    is(consequence(left(2, 1)), '')
    is(consequence(left(0, 0)), '')
    is(consequence(left(2, 0)), 'web would have no endpoints in service, so every request to it would fail')
    is(consequence(left(3, 2, { split: { dropped: 5 } })), '5% of the requests to web would fail, because a group in its split would have no endpoints in service')
    is(consequence({ selector: { zone: 'a' }, changes: [left(4, 2), left(5, 2)] }), 'Fewer than half of the endpoints would remain in service: web (2 of 5)')
    is(consequence({ route: 'shop', services: { before: { web: 1 }, after: {} } }), 'No service would handle requests for shop')
    is(consequence({ route: 'shop', services: { before: { web: 1 }, after: { api: 1 } } }), '')
  },
  'an override for a process is told from others': (is) => {
    is(ofProcess({ host: '11111111-2222-4333-8444-555555555555' }), true)
    is([{ host: '10.0.0.1:80' }, { host: '20261231-web@m1' }, { host: 'settings' }, { route: 'shop' }].some(ofProcess), false)
  },
  'programs that read Consul are no Envoys': (is) => {
    is(xdsClients({ clients: [{ node: 'edge', transport: 'ads' }, { node: 'curl', transport: 'consul' }] }).map((c) => c.node).join(), 'edge')
  },
  'overrides come, change and end': (is) => {
    const on = (state, change, more) => apply(state, { id: '', kind: 'override', data: { change, id: 'o1', service: 'web', ...more } }, 0)
    const added = on(web, 'added', { state: 'drain', actor: 'ann' })
    is(added.overrides.get('o1').state, 'drain')
    is(overrideOf(on(added, 'changed', { load_balancing_weight: 3, actor: 'bob' }).overrides.get('o1')), 'weight 3')
    is(on(added, 'expired').overrides.size, 0)
    is(on(added, 'removed').overrides.size, 0)
  },
  'an override is named by what it is about': (is) => {
    const named = (o) => `${aboutOf(o)}: ${overrideOf(o)}`
    is(named({ route: 'shop/api', services: { a: 95, b: 5 } }), 'shop/api: routed to a (weight 95), b (weight 5)')
    is(named({ route: 'shop', services: { a: 1 } }), 'shop: routed to a')
    is(named({ service: 'web', host: 'settings', protocol: 'h2', lb_policy: 'random', near: 'zone' }), 'settings: protocol h2, load balancing random, near zone')
    is(named({ service: '', selector: { zone: 'a', region: 'eu' }, state: 'drain' }), 'endpoints with region=eu zone=a: drain')
    is(named({ service: 'web', mode: 'pin', hosts: [host(1)] }), 'manual list: pin 1 endpoint')
    is(named({ service: 'web', mode: 'pin' }), 'manual list: pin')
  },
  'guards come and end': (is) => {
    const on = (state, data) => apply(state, { id: '', kind: 'guard', data }, 0)
    const held = on(web, { change: 'added', service: 'web', held: 2 })
    is(held.services.get('web').guard.held, 2)
    is(on(held, { change: 'removed', service: 'web' }).services.get('web').guard, undefined)
  },
  'a service that was not read does not seem to have but the endpoint of an event': (is) => {
    is(apply(empty, endpoint({ change: 'changed', port: 1 }), 0).services.size, 0)
  },
  'the age of a state does not start again with another weight': (is) => {
    const dead = apply(web, endpoint({ change: 'changed', port: 2, id: 'id2', state: 'dead', served: false }), 5000)
    is(apply(dead, endpoint({ change: 'changed', port: 2, id: 'id2', state: 'dead', served: false, load_balancing_weight: 2 }), 9000).services.get('web').hosts[1].since, '1970-01-01T00:00:05.000Z')
  },
  'an endpoint says where it runs, if an agent has said so': (is) => {
    is(placeOf(host(1)), '')
    is(placeOf(host(1, { tags: { machine: 'web-1' } })), 'on web-1')
    is(placeOf(host(1, { tags: { machine: 'web-1', container: 'shop-1' } })), 'in shop-1 on web-1')
  },
  'an endpoint has the condition that the server sent, and is not green without one': (is) => {
    const look = (more) => Object.values(lookOf(host(1, more))).join(' ')
    is(look({ condition: 'failing', cause: 'it answers', failing: '40% of attempts fail' }), 'failing ◐ it answers, but 40% of attempts fail held')
    is(look({ condition: 'out', state: 'dead', cause: 'drained' }), 'out ⊘ drained out')
    is(look({ cause: 'from 0.10.0' }), 'healthy ○ from 0.10.0 unproven')
  },
  'the latest 500 events are kept, without those of progress': (is) => {
    let state = web
    for (let i = 0; i < 600; i++) state = apply(state, { id: String(i), kind: 'client', data: {} }, i)
    state = apply(state, { id: 'p', kind: 'progress', data: { service: 'web', have: 1, of: 2 } }, 0)
    is(state.events.length, 500)
    is(state.events[0].id, '599')
    is(state.progress.get('web').have, 1)
  },
  'the moment at which the stream broke is kept while it is tried again': (is) => {
    const lost = linked(linked(web, true, 1), false, 2, 'no answer')
    is(linked(lost, false, 9, 'refused').link.since, 2)
    is(linked(lost, false, 9, 'no answer') === lost, true)
  },
}

export function run() {
  const failed = []
  for (const [name, test] of Object.entries(tests)) {
    try {
      test((got, want) => got === want || failed.push(`${name}: got ${got}, want ${want}`))
    } catch (err) {
      failed.push(`${name}: ${err.stack}`)
    }
  }
  return failed
}
