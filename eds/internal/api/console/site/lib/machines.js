// Groups endpoints by zone and by machine. A machine's name comes from its agent's tag, or from the list of machines that
// have joined. The rules are those of `rollcall drain --machine`, in cmd/rollcall/operator/machineselector.go.

import { addressOf, byName } from './words.js'

/** @typedef {{ name: string, key?: string, joined: string, ip_address: string, role: string, until: string, revoked?: string, left?: string }} Machine */
/** @typedef {{ ip_address: string, port: number, state: string, condition?: string, served: boolean, tags: Record<string, string> }} Host */
/** @typedef {{ id: string, until?: string, selector?: Record<string, string> }} Override */
/**
 * A place is something that can be drained as a whole: a zone, a machine, or an IP address with no known machine.
 * @typedef {object} Place
 * @property {string} key
 * @property {string} kind - one of kinds
 * @property {string} name
 * @property {string} [address] - the address of a machine that has joined, or that runs plain processes
 * @property {Machine} [joined] - the record of a joined machine
 * @property {string} [replacedBy] - the name of the running machine that has replaced this dead one
 * @property {Map<string, Host>} hosts - by service and address
 * @property {Set<string>} services
 * @property {Override[]} overrides - the active drains
 */

const kinds = ['zone', 'machine', 'address']

/**
 * placesOf lists every machine that has joined, and every other place that has an endpoint or is drained.
 * @param {Iterable<{ name: string, hosts: Host[] }>} allServices
 * @param {Iterable<Override>} overrides
 * @param {Machine[]} machines
 * @returns {Place[]}
 */
export function placesOf(allServices, overrides, machines) {
  const services = [...allServices]
  const namesByAddress = namesOfSharedAddresses(services.flatMap(({ hosts }) => hosts))
  // Addresses are reused, so an address belongs to the machine whose certificate was issued last.
  const oldestFirst = machines.filter((m) => !m.revoked).sort((a, b) => Date.parse(a.until) - Date.parse(b.until))
  const owners = new Map(oldestFirst.map((m) => [m.ip_address, m]))
  /** @type {Map<string, number>} */
  const uses = new Map()
  for (const { name } of owners.values()) uses.set(name, (uses.get(name) ?? 0) + 1)
  /** @type {Map<string, Place>} */
  const places = new Map()
  /** @type {(kind: string, name: string) => Place} */
  const place = (kind, name) => {
    const key = `${kind} ${name}`
    const found = places.get(key) ?? { key, kind, name, hosts: new Map(), services: new Set(), overrides: [] }
    places.set(key, found)
    return found
  }
  // A name that several machines share cannot tell them apart, so those are listed by address.
  /** @param {string} ip */
  const machineAt = (ip) => {
    const name = owners.get(ip)?.name ?? namesByAddress.get(ip)
    const isUnique = owners.has(ip) ? uses.get(name ?? '') === 1 : !uses.has(name ?? '')
    return name && isUnique ? Object.assign(place('machine', name), { address: ip }) : undefined
  }
  for (const m of oldestFirst.filter((m) => !m.left)) {
    if (owners.get(m.ip_address) === m) (machineAt(m.ip_address) ?? place('address', m.ip_address)).joined = m
    else if (!uses.has(m.name)) place('machine', m.name).joined = m // Its address now belongs to another machine.
  }
  for (const o of overrides) {
    const { zone, ip, 'tag.machine': machine } = o.selector ?? {}
    if (Object.keys(o.selector ?? {}).length !== 1) continue
    if (zone) place('zone', zone).overrides.push(o)
    else if (machine) place('machine', machine).overrides.push(o)
    else if (ip) (machineAt(ip) ?? place('address', ip)).overrides.push(o)
  }
  for (const service of services) {
    for (const host of service.hosts) {
      const { az, machine } = host.tags
      // The drain of an address also covers the containers there.
      const isListed = !machine || namesByAddress.has(host.ip_address)
      const byAddress = machineAt(host.ip_address) ?? (isListed && place('address', host.ip_address))
      const key = `${service.name} ${addressOf(host)}`
      for (const p of [az && place('zone', az), machine && place('machine', machine), byAddress]) {
        if (!p) continue
        p.services.add(service.name)
        if (host.served || !p.hosts.has(key)) p.hosts.set(key, host)
      }
    }
  }
  markReplaced(places, machines)
  return [...places.values()].sort((a, b) => kinds.indexOf(a.kind) - kinds.indexOf(b.kind) || byName(a.name, b.name))
}

/**
 * namesOfSharedAddresses returns the IP addresses that have both plain processes and an agent's endpoints. Each has the name
 * of that agent's machine, or undefined if several agents use it.
 * @param {Host[]} hosts
 */
function namesOfSharedAddresses(hosts) {
  const plain = new Set(hosts.filter(({ tags }) => !tags.machine).map((host) => host.ip_address))
  /** @type {Map<string, string | undefined>} */
  const names = new Map()
  for (const { ip_address: ip, tags: { machine } } of hosts) {
    if (machine && plain.has(ip)) names.set(ip, !names.has(ip) || names.get(ip) === machine ? machine : undefined)
  }
  return names
}

/** @param {Machine} machine */
function hostNameOf({ name, key = '' }) {
  const suffix = '-' + key.slice(0, 8)
  return name.endsWith(suffix) ? name.slice(0, -suffix.length) : name
}

const notRunning = ['dead', 'left', 'silent', 'refusing', 'unprobed']

/**
 * markReplaced sets replacedBy where a drain would miss a rebuilt machine, as in cmd/rollcall/operator/namesakes.go.
 * @param {Map<string, Place>} places
 * @param {Machine[]} machines
 */
function markReplaced(places, machines) {
  /** @param {Machine} m */
  const runningOn = (m) => [...(places.get(`machine ${m.name}`)?.hosts.values() ?? [])].filter((host) => !notRunning.includes(host.state))
  /** @type {Map<string, Machine>} */
  const newestRunning = new Map()
  const newestFirst = [...machines].sort((a, b) => Date.parse(b.joined) - Date.parse(a.joined))
  for (const m of newestFirst) {
    const place = places.get(`machine ${m.name}`)
    const newer = newestRunning.get(hostNameOf(m))
    if (place && newer && newer.name !== m.name) {
      // The newer machine's agent may use the old name.
      const isDead = runningOn(m).every((host) => host.ip_address === newer.ip_address)
      if (isDead && runningOn(newer).some((host) => host.tags.machine !== m.name)) place.replacedBy = newer.name
    }
    if (!newer && place?.joined === m && runningOn(m).length > 0) newestRunning.set(hostNameOf(m), m)
  }
}

/**
 * healthOf counts a place's endpoints, and chooses its CSS class. That is 'bad' if endpoints are down and none is in
 * service, 'held' if some are down or failing, 'out' if the whole place was taken out on purpose, and otherwise 'good'.
 * @param {Place} place
 */
export function healthOf({ hosts, overrides }) {
  const all = [...hosts.values()]
  const served = all.filter((host) => host.served).length
  let kind = served === 0 || overrides.length > 0 ? 'out' : 'good'
  if (all.some((host) => host.condition === 'down')) kind = served === 0 ? 'bad' : 'held'
  else if (kind === 'good' && all.some((host) => host.condition === 'failing')) kind = 'held'
  return { served, of: all.length, kind }
}

/**
 * drainQueries returns the queries for PATCH /hosts that together cover a place.
 * @param {Place} place
 * @returns {Record<string, string>[]}
 */
export function drainQueries({ kind, name, address, hosts }) {
  if (kind !== 'machine') return [kind === 'zone' ? { zone: name } : { ip: name }]
  const all = [...hosts.values()]
  const byTag = { tag: `machine=${name}` }
  if (!address || all.every((host) => host.tags.machine === name)) return [byTag]
  return all.every((host) => host.ip_address === address) ? [{ ip: address }] : [{ ip: address }, byTag]
}
