// Tests of lib/health.js, lib/processes.js and lib/subjects.js, which run in a browser. run returns what failed.

import { failedRequests, healthOfService, healthOfSite } from '../site/lib/health.js'
import { placesOf } from '../site/lib/machines.js'
import { machinesOf } from '../site/lib/processes.js'
import { linkToExplanation } from '../site/lib/subjects.js'

const statusWith = (...problems) => ({ problems: problems.map((problem) => ({ text: 'a text', ...problem })) })
const describe = ({ kind, word }) => `${kind} ${word}`

const joined = (role) => ({ name: 'web-1', ip_address: '10.0.0.5', role, until: '2026-01-01T00:00:00Z' })
const member = (role, port, liveness, day = 1) => ({ role, gossip: `10.0.0.5:${port}`, liveness, since: `2026-01-0${day}T00:00:00Z` })

/** describeMachines lists the machines of a fleet without endpoints, each with its health and its processes. */
function describeMachines(machines, evidence) {
  const nothing = { members: [], clients: [], reports: [], sites: [], problems: [] }
  return machinesOf(placesOf([], [], machines), { ...nothing, ...evidence }).machines
    .map(({ name, health, processes }) => [name, describe(health), ...processes.map((p) => `${p.role} ${describe(p)}`)].join(', '))
    .join('; ')
}

const tests = {
  'a service is red only while the verdict has a problem': (is) => {
    const health = (status, counts, callers) => describe(healthOfService(status, 'shop', counts, callers))
    is(health(statusWith(), { served: 0, of: 2 }), 'held Down')
    is(health(statusWith({ kind: 'zone' }), { served: 0, of: 2 }), 'bad Down')
    is(health(statusWith(), { served: 0, of: 2, out: 2 }), 'out Taken out')
    is(health(statusWith({ kind: 'empty', service: 'shop' }), { served: 0, of: 0 }), 'bad No endpoints')
    is(health(statusWith(), { served: 2, of: 2 }, { requests: 100, server_errors: 30 }), 'held Errors')
    is(health(statusWith(), { served: 2, of: 2 }, { requests: 2, server_errors: 2 }), 'good Healthy')
    is(health(statusWith(), { served: 2, of: 2 }, { requests: 15, server_errors: 15 }), 'held Errors')
    is(health(statusWith(), { served: 2, of: 2 }, { requests: 600, server_errors: 0, unanswered: 240 }), 'held Unanswered')
    is(health(statusWith(), { served: 2, of: 2 }, { requests: 1, server_errors: 0, unanswered: 1 }), 'good Healthy')
    is(health(statusWith(), { served: 2, of: 2, unproven: 2 }), 'unproven Unchecked')
    is(health(statusWith({ kind: 'site_down', service: 'shop' }), { served: 2, of: 2 }), 'good Healthy')
  },
  'a site is judged by its checks and by its service': (is) => {
    const health = (status, state) => describe(healthOfSite(status, { host: 'shop.example.org', services: ['shop'], state }))
    is(health(statusWith({ kind: 'failing', service: 'shop', harm: 'errors' }), 'not_watched'), 'bad Failing')
    is(health(statusWith({ kind: 'failing', service: 'cart', harm: 'errors' }, { kind: 'part', service: 'shop' }), 'up'), 'good Up')
    is(health(statusWith({ kind: 'site_down', name: 'shop.example.org' }), 'up'), 'bad Down')
    is(health(statusWith({ kind: 'site_certificate', name: 'shop.example.org' }), 'up'), 'held Certificate problem')
    is(health(statusWith({ kind: 'site_certificate', name: 'cart.example.org' }), 'up'), 'good Up')
    is(health(statusWith(), 'down'), 'held Down')
    is(health(statusWith(), 'not_watched'), 'unproven Not watched')
    const failing = new Map([['shop', { requests: 15, server_errors: 15 }]])
    is(describe(healthOfSite(statusWith(), { host: 'shop.example.org', services: ['shop'], state: 'up' }, failing)), 'held Errors')
  },
  'a problem marks the services and sites that it affects': (is) => {
    const login = statusWith({ kind: 'login_down', service: 'gate', harm: 'errors', affects: { services: ['shop'] } })
    const site = { host: 'shop.example.org', services: ['shop'], state: 'up' }
    is(describe(healthOfService(login, 'shop', { served: 2, of: 2 })), 'bad Failing')
    is(describe(healthOfService(login, 'cart', { served: 2, of: 2 })), 'good Healthy')
    is(describe(healthOfSite(login, site)), 'bad Failing')
    is(describe(healthOfSite(statusWith({ kind: 'address_down', affects: { sites: [site.host] } }), site)), 'held Partly down')
  },
  'unanswered requests count as failed sooner while the service has a problem': (is) => {
    const callers = { requests: 240, server_errors: 0, unanswered: 38 }
    is(failedRequests(statusWith(), 'shop', callers), 0)
    is(failedRequests(statusWith({ kind: 'guard', service: 'shop' }), 'shop', callers), 38)
  },
  'a restarted process replaces its predecessor': (is) => {
    const members = [member('eds', 7946, 'alive'), member('eds', 7946, 'dead', 2), member('agent', 1, 'left'), member('agent', 2, 'alive')]
    is(describeMachines([joined('eds')], { members }), 'web-1, good Healthy, server good Running, agent good Running')
  },
  'a process that the servers have forgotten is still missed': (is) => {
    is(describeMachines([joined('envoy')], {}), 'web-1, held Degraded, envoy held Not running')
    is(describeMachines([joined('operator')], {}), 'web-1, unproven Idle')
  },
  'the verdict overrules a connection that is still open': (is) => {
    const evidence = { clients: [{ node: 'edge', peer: '10.0.0.5:4000' }], problems: [{ kind: 'cut_off', name: 'edge@10.0.0.5', machine: '10.0.0.5' }] }
    is(describeMachines([], evidence), '10.0.0.5, bad Down, envoy bad Not responding')
  },
  'a client on loopback runs on the machine of its EDS server': (is) => {
    const clients = [{ node: 'edge', peer: '[::1]:4000', server: '10.0.0.5:7946' }]
    is(describeMachines([joined('envoy')], { clients }), 'web-1, good Healthy, envoy good Running')
  },
  'a finding leads to the page of its subject': (is) => {
    is(linkToExplanation({ kind: 'envoy', machine: 'fd00::7' }), '#/machines/fd00%3A%3A7')
    is(linkToExplanation({ kind: 'site_down', service: 'shop', name: 'shop.example.org' }), '#/sites?q=shop.example.org')
    is(linkToExplanation({ kind: 'site_down', name: 'https' }), '#/sites')
    is(linkToExplanation({ kind: 'zone', name: 'eu/a' }), '#/machines?q=a')
    is(linkToExplanation({ kind: 'lying', service: 'shop', name: '10.0.0.7:80' }), '#/services/shop')
    is(linkToExplanation({ kind: 'crash_loop', service: 'shop', name: '10.0.0.7:80' }), '#/services/shop/10.0.0.7%3A80')
    is(linkToExplanation({ kind: 'disk' }), undefined)
  },
}

export function run() {
  const failed = []
  for (const [name, test] of Object.entries(tests)) {
    test((got, want) => got === want || failed.push(`${name}: got ${got}, want ${want}`))
  }
  return failed
}
