// Tests of lib/machines.js, which run in a browser. run returns what failed.

import { drainQueries, healthOf, placesOf } from '../site/lib/machines.js'

let port = 0
const host = (ip, more) => ({ ip_address: ip, port: ++port, state: 'healthy', condition: 'up', served: true, tags: {}, ...more })
const container = (ip) => host(ip, { tags: { machine: 'web-1' } })
const machine = (name, ip, day = 1, more = {}) => ({ name, ip_address: ip, until: `2026-01-0${day}T00:00:00Z`, ...more })
const dead = { state: 'dead', condition: 'down', served: false }
const drained = { condition: 'out', served: false, override: { state: 'drain' } }
const web1 = [machine('web-1', '10.0.0.7')]
const group = (hosts, machines = web1, overrides = []) => placesOf([{ name: 'shop', hosts }], overrides, machines)
const keys = (places) => places.map((p) => p.key).join()

const tests = {
  'a joined machine is listed by its name': (is) => {
    is(keys(group([host('10.0.0.7'), container('10.0.0.7'), host('10.0.0.9')])), 'machine web-1,address 10.0.0.9')
    is(keys(group([], web1, [{ id: '1', selector: { ip: '10.0.0.7' } }])), 'machine web-1')
  },
  'a reused address belongs to the latest machine that is not revoked': (is) => {
    const machines = [machine('new', '10.0.0.7', 2), machine('old', '10.0.0.7'), machine('revoked', '10.0.0.7', 3, { revoked: '2026-01-01' })]
    is(keys(group([host('10.0.0.7')], machines).filter((p) => p.hosts.size > 0)), 'machine new')
    is(keys(group([], machines)), 'machine new,machine old')
  },
  'a joined machine without endpoints is listed until it leaves': (is) => {
    const places = group([], [machine('edge', '10.0.0.2', 1, { role: 'envoy' }), machine('gone', '10.0.0.3', 1, { left: '2026-01-01' })])
    is(places.map((p) => `${p.key} ${p.joined.role}`).join(), 'machine edge envoy')
  },
  'machines that share a name are listed by address': (is) => {
    is(keys(group([host('10.0.0.7'), host('10.0.0.8')], [...web1, machine('web-1', '10.0.0.8')])), 'address 10.0.0.7,address 10.0.0.8')
  },
  'a machine is replaced only while it is dead and a newer namesake runs': (is) => {
    const machines = [
      machine('web-1', '10.0.0.7', 1, { key: '4567cdef99', joined: '2025-01-01' }),
      machine('web-1-0123abcd', '10.0.0.8', 2, { key: '0123abcd99', joined: '2025-01-02' }),
    ]
    const replacements = (...hosts) => group(hosts, machines).map((p) => p.replacedBy ?? '-').join()
    is(replacements(host('10.0.0.7', dead), host('10.0.0.8')), 'web-1-0123abcd,-')
    is(replacements(host('10.0.0.7'), host('10.0.0.8')), '-,-')
    is(replacements(host('10.0.0.7'), host('10.0.0.8', dead)), '-,-')
    is(replacements(host('10.0.0.7', dead), host('10.0.0.8', dead)), '-,-')
    is(replacements(container('10.0.0.8')), '-,-')
    is(replacements(container('10.0.0.8'), host('10.0.0.8')), 'web-1-0123abcd,-')
  },
  'a drain covers every endpoint of a machine': (is) => {
    const queries = (...hosts) => JSON.stringify(drainQueries(group(hosts)[0]))
    is(queries(container('10.0.0.7'), container('10.9.0.2')), '[{"tag":"machine=web-1"}]')
    is(queries(container('10.0.0.7'), host('10.0.0.7')), '[{"ip":"10.0.0.7"}]')
    is(queries(container('10.9.0.2'), host('10.0.0.7')), '[{"ip":"10.0.0.7"},{"tag":"machine=web-1"}]')
  },
  'a machine that has not joined is listed once, with its containers and its plain processes': (is) => {
    const [place, ...others] = group([container('10.0.0.7'), host('10.0.0.7')], [])
    is(`${place.key} ${place.hosts.size} ${others.length} ${JSON.stringify(drainQueries(place))}`, 'machine web-1 2 0 [{"ip":"10.0.0.7"}]')
  },
  'a machine that is down differs from one that is partly down or drained': (is) => {
    const kind = (...states) => healthOf(group(states.map((state) => host('10.0.0.7', state)))[0]).kind
    is([kind({}, {}), kind({}, dead), kind(dead, dead), kind(drained, drained), kind({}, drained)].join(), 'good,held,bad,out,good')
    is(kind({}, { condition: 'failing' }), 'held')
  },
}

export function run() {
  const failed = []
  for (const [name, test] of Object.entries(tests)) {
    test((got, want) => got === want || failed.push(`${name}: got ${got}, want ${want}`))
  }
  return failed
}
