// What the console knows of the fleet. Pure functions: each takes a state and returns the next one,
// and shares what did not change.

import { newsOf } from './verdict.js'
import { addressOf, byName } from './words.js'

const keptEvents = 500

export const empty = Object.freeze({
  services: new Map(), // name → the API's object, with its name
  overrides: new Map(), // id → override
  members: new Map(), // id → member
  status: null, // GET /verdict
  unread: false, // for a while
  news: '', // what is new in it
  progress: new Map(), // service → how far its clients have acknowledged
  events: [], // the latest first
  loaded: false, // all services are known
  link: { live: false, since: 0, why: '' }, // why it was lost
})

const byKey = (list, key) => new Map((list ?? []).map((value) => [value[key], value]))

// xdsClients leaves out programs that read Consul's API: no event says when they come and go.
export const xdsClients = (value) => (value?.clients ?? []).filter((c) => c.transport !== 'consul')

// whole has the endpoints that a service has lost among the others.
const whole = (name, service) => ({ ...service, name, hosts: service.hosts.concat((service.lost ?? []).map((host) => ({ ...host, gone: true }))) })

// listedHosts has one entry for an address that is both registered and in a manual list: the one that decides about its requests.
export function listedHosts({ hosts }) {
  const manual = new Set(hosts.filter((h) => h.source === 'manual').map(addressOf))
  return hosts.filter((h) => h.served || h.source === 'manual' || !manual.has(addressOf(h)))
}

// load takes in an answer of the API.
export function load(state, what, value) {
  switch (what) {
    case 'services': // a page of them
      return { ...state, services: new Map([...state.services, ...Object.entries(value).map(([name, s]) => [name, whole(name, s)])]) }
    case 'gone': // names of services, once all pages are read
      return { ...state, loaded: true, services: value.size ? new Map([...state.services].filter(([name]) => !value.has(name))) : state.services }
    case 'service':
      return { ...state, services: replaced(state.services, value.name, whole(value.name, value)) }
    case 'overrides':
      return { ...state, overrides: byKey(value.overrides, 'id') }
    case 'members':
      return { ...state, members: byKey(value.members, 'id') }
    case 'status':
      return { ...state, status: value, news: newsOf(state.status, value) || state.news }
    default:
      return state
  }
}

// linked notes whether changes arrive as they happen. since is when it became so. A stream begins with
// all progress that is not complete.
export function linked(state, live, now, why = '') {
  if (state.link.live === live && state.link.why === why) return state
  const since = !live && state.link.why ? state.link.since : now // it is tried again and again
  return { ...state, progress: live ? new Map() : state.progress, link: { live, since, why } }
}

// unread notes whether the verdict cannot be read any more, although the server answers.
export const unread = (state, is) => (state.unread === is ? state : { ...state, unread: is })

// apply takes in an event of GET /events.
export function apply(state, event, now) {
  const data = event.data
  let next = state
  if (event.kind === 'endpoint') next = onEndpoint(state, data, now)
  else if (event.kind === 'override') next = onOverride(state, data, now)
  else if (event.kind === 'member') next = onMember(state, data)
  else if (event.kind === 'guard') next = onGuard(state, data, now)
  else if (event.kind === 'progress') return { ...state, progress: replaced(state.progress, data.service, { ...data, at: now }) }
  return { ...next, events: [{ ...event, at: now }, ...state.events.slice(0, keptEvents - 1)] }
}

function replaced(map, key, value) {
  const next = new Map(map)
  if (value === undefined) next.delete(key)
  else next.set(key, value)
  return next
}

function onEndpoint(state, e, now) {
  if (!state.loaded && !state.services.has(e.service)) return state // it would seem to have this endpoint alone
  const service = state.services.get(e.service) ?? { name: e.service, mode: 'auto', hosts: [] }
  const address = addressOf(e)
  const at = service.hosts.findIndex((h) => addressOf(h) === address && (h.id ?? '') === (e.id ?? ''))
  let hosts
  if (e.change === 'removed') {
    hosts = at < 0 ? service.hosts : service.hosts.toSpliced(at, 1)
  } else {
    const was = at < 0 ? { tags: {}, acked: { have: 0, of: 0 }, source: e.id ? 'gossip' : 'manual' } : service.hosts[at]
    const host = {
      ...was, ip_address: e.ip_address, port: e.port, id: e.id, state: e.state, served: e.served, held: e.held ?? false,
      since: was.state === e.state ? was.since : new Date(now).toISOString(), condition: e.condition,
      condition_since: was.condition === e.condition ? was.condition_since : undefined, cause: e.cause, cause_code: e.cause_code, tags: { ...was.tags, load_balancing_weight: e.load_balancing_weight },
    }
    if (was.served !== e.served) host.acked = { ...was.acked, have: 0 } // the counts are about its earlier state
    hosts = at < 0 ? [...service.hosts, host].sort((a, b) => byName(addressOf(a), addressOf(b))) : service.hosts.with(at, host)
  }
  const next = { ...service, hosts }
  delete next.served // counted again until the service is loaded
  return { ...state, services: replaced(state.services, e.service, next) }
}

// onOverride keeps nothing of what the override was: what an event leaves out is no longer set, but for
// tags and the hosts of a list, which are loaded soon.
function onOverride(state, o, now) {
  const gone = o.change === 'removed' || o.change === 'expired'
  const value = gone ? undefined : { since: new Date(now).toISOString(), ...o, change: undefined }
  return { ...state, overrides: replaced(state.overrides, o.id, value) }
}

function onMember(state, m) {
  const value = m.change === 'removed' ? undefined : { ...state.members.get(m.id), late: false, quarantine: undefined, ...m, change: undefined }
  return { ...state, members: replaced(state.members, m.id, value) }
}

function onGuard(state, g, now) {
  const service = state.services.get(g.service)
  if (!service) return state
  const guard = g.change === 'removed' ? undefined : { since: new Date(now).toISOString(), ...service.guard, held: g.held ?? 0, until: g.until }
  return { ...state, services: replaced(state.services, g.service, { ...service, guard }) }
}

// byEnd lists overrides, those that end next first.
export function byEnd(overrides) {
  const end = (o) => o.until ?? '9' // after every year
  return [...overrides.values()].sort((a, b) => (end(a) > end(b)) - (end(a) < end(b)))
}

const tallies = new WeakMap()

// tally counts a service: addresses in service and known, and how many there are of each look. A
// service that did not change is counted once.
export function tally(service) {
  let t = tallies.get(service)
  if (t) return t
  const all = new Map()
  const zones = new Map()
  for (const h of service.hosts) {
    const address = addressOf(h)
    if (!all.has(address) || h.served) all.set(address, h)
    if (h.served) {
      zones.set(h.tags.az ?? '', (zones.get(h.tags.az ?? '') ?? 0) + 1)
    }
  }
  const firsts = [...all.values()]
  t = { served: firsts.filter((h) => h.served).length, held: firsts.filter((h) => h.held).length, of: Math.max(service.total ?? service.of ?? 0, firsts.filter((h) => !h.gone).length), zones,
    out: firsts.filter((h) => !h.served && h.condition === 'out').length, unproven: firsts.filter((h) => h.served && h.state === 'unprobed').length }
  t.missing = t.of - t.served
  tallies.set(service, t)
  return t
}
