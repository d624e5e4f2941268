// Works out which of rollcall's own processes run on each machine, and how each machine is doing. The API lists EDS
// servers, Envoys and agents separately, so they are matched to machines by name, or else by IP address.

import { healthOf } from './machines.js'
import { ipOf } from './subjects.js'

/** @typedef {import('./machines.js').Place} Place */
/** @typedef {import('./types.js').Finding} Finding */
/** @typedef {import('./types.js').Kind} Kind */
/** @typedef {import('./types.js').Member} Member */
/** @typedef {import('./types.js').Site} Site */
/** @typedef {import('./types.js').SiteAddress} SiteAddress */

/**
 * @typedef {object} Process
 * @property {'server' | 'envoy' | 'agent'} role
 * @property {string} name - a gossip address or an Envoy's node id, or '' for a process that is expected but unknown
 * @property {Kind} kind
 * @property {string} word
 * @property {string} [reason]
 * @property {string} [since] - when it was last seen, if it is not running
 */

/**
 * @typedef {object} MachineDetails
 * @property {Set<string>} addresses - every IP address by which the fleet knows the machine
 * @property {Process[]} processes
 * @property {{ site: Site, address: SiteAddress }[]} sites - the sites for which DNS lists the machine
 * @property {Finding[]} problems
 * @property {import('./health.js').Health} health
 */
/** @typedef {Place & MachineDetails} Machine */

/**
 * @typedef {object} Evidence
 * @property {Iterable<Member>} members
 * @property {import('./types.js').Client[]} clients
 * @property {import('./types.js').EnvoyReport[]} reports
 * @property {Site[]} sites
 * @property {Finding[]} problems
 */

/** A MachineIndex finds machines by name or by IP address, and adds those that have no endpoint and have not joined. */
class MachineIndex {
  /** @param {Place[]} places */
  constructor(places) {
    /** @type {Machine[]} */
    this.machines = []
    /** @type {Map<string, Machine>} */
    this.byNameOrAddress = new Map()
    for (const place of places) this.add(place)
    // The addresses of endpoints come last, because a container's address may belong to another machine.
    for (const machine of this.machines) {
      for (const host of machine.hosts.values()) this.addAddress(machine, host.ip_address)
    }
  }

  /** @param {Place} place */
  add(place) {
    /** @type {Machine} */
    const machine = {
      ...place, addresses: new Set(), processes: [], sites: [], problems: [], health: { kind: 'unproven', word: '' },
    }
    this.machines.push(machine)
    if (place.kind === 'address') this.addAddress(machine, place.name)
    else this.byNameOrAddress.set(place.name, machine)
    if (place.address) this.addAddress(machine, place.address)
    return machine
  }

  /**
   * @param {Machine} machine
   * @param {string} ip
   */
  addAddress(machine, ip) {
    if (this.byNameOrAddress.has(ip)) return
    this.byNameOrAddress.set(ip, machine)
    machine.addresses.add(ip)
  }

  /** @param {string} [nameOrAddress] */
  find(nameOrAddress) {
    return this.byNameOrAddress.get(nameOrAddress ?? '')
  }

  /**
   * @param {string} ip
   * @param {string} [name] - counts only if the address is unknown, because unrelated machines can share a host name
   */
  findOrAdd(ip, name) {
    const known = this.find(ip) ?? this.find(name)
    if (known) return known
    return this.add({ key: `address ${ip}`, kind: 'address', name: ip, hosts: new Map(), services: new Set(), overrides: [] })
  }
}

/**
 * machinesOf adds processes, sites, problems and health to the places that are not zones.
 * @param {Place[]} places
 * @param {Evidence} evidence
 * @returns {{ machines: Machine[], find: (nameOrAddress: string) => Machine | undefined }}
 */
export function machinesOf(places, { members, clients, reports, sites, problems }) {
  const index = new MachineIndex(places.filter((place) => place.kind !== 'zone'))
  addMembers(index, members)
  addEnvoys(index, clients, reports)
  for (const site of sites) {
    for (const address of site.addresses) {
      const machine = index.find(address.machine) ?? index.find(address.address)
      if (!machine) continue
      index.addAddress(machine, address.address)
      machine.sites.push({ site, address })
    }
  }
  for (const problem of problems) index.find(problem.machine)?.problems.push(problem)
  for (const machine of index.machines) {
    addMissingProcesses(machine)
    applyProblems(machine)
    machine.health = healthOfMachine(machine)
  }
  return { machines: index.machines, find: (nameOrAddress) => index.find(nameOrAddress) }
}

/**
 * addMembers adds the EDS servers and the agents. Gossip remembers a process for an hour after a restart has replaced
 * it, so only the latest at each address counts. An agent's port may change, so its address is the machine's.
 * @param {MachineIndex} index
 * @param {Iterable<Member>} members
 */
function addMembers(index, members) {
  /** @type {Map<string, Member>} */
  const latest = new Map()
  for (const member of members) {
    if (!member.gossip || (member.role !== 'eds' && member.role !== 'agent')) continue
    const key = member.role === 'eds' ? member.gossip : ipOf(member.gossip)
    const other = latest.get(key)
    if (!other || supersedes(member, other)) latest.set(key, member)
  }
  for (const { role, gossip = '', liveness, since } of latest.values()) {
    /** @type {Process} */
    const process = { role: role === 'eds' ? 'server' : 'agent', name: gossip, kind: 'good', word: 'Running' }
    if (liveness !== 'alive') Object.assign(process, { kind: 'held', word: liveness === 'left' ? 'Stopped' : 'Down', since })
    index.findOrAdd(ipOf(gossip)).processes.push(process)
  }
}

/** @type {(member: Member, other: Member) => boolean} */
function supersedes(member, other) {
  if (other.liveness === 'alive') return false
  return member.liveness === 'alive' || Date.parse(member.since) > Date.parse(other.since)
}

/**
 * addEnvoys adds the Envoys on which `rollcall envoy run` reports, and then the other clients.
 * @param {MachineIndex} index
 * @param {Evidence['clients']} clients
 * @param {Evidence['reports']} reports
 */
function addEnvoys(index, clients, reports) {
  for (const { node, address, machine, running, problem, reported, unconnected } of reports) {
    /** @type {Process} */
    const process = { role: 'envoy', name: node, kind: 'good', word: 'Running' }
    if (problem) Object.assign(process, { kind: 'bad', word: 'Failing', reason: problem })
    else if (unconnected) Object.assign(process, { kind: 'bad', word: 'No EDS server' })
    else if (!running) Object.assign(process, { kind: 'held', word: 'Stopped', since: reported })
    index.findOrAdd(address, machine).processes.push(process)
  }
  for (const client of clients) {
    // A client that connects over loopback runs on the machine of its EDS server.
    const isLocal = /^(127\.|::1$)/.test(ipOf(client.peer))
    const { processes } = index.findOrAdd(ipOf(isLocal ? client.server ?? client.peer : client.peer), client.machine)
    const isListed = processes.some(({ role, name }) => role === 'envoy' && name === client.node)
    if (!isListed) processes.push({ role: 'envoy', name: client.node, kind: 'good', word: 'Running' })
  }
}

/**
 * addMissingProcesses adds the processes that a machine should have, but that the EDS servers have forgotten.
 * @param {Machine} machine
 */
function addMissingProcesses({ joined, sites, problems, processes }) {
  /** @type {[Process['role'], boolean][]} */
  const expectations = [
    ['server', joined?.role === 'eds'],
    ['envoy', joined?.role === 'envoy' || sites.some(({ address }) => address.state === 'down')],
    ['agent', problems.some(({ kind }) => kind === 'no_agent')],
  ]
  for (const [role, isExpected] of expectations) {
    const isKnown = processes.some((process) => process.role === role)
    if (isExpected && !isKnown) processes.push({ role, name: '', kind: 'held', word: 'Not running' })
  }
}

/**
 * applyProblems corrects the processes with what the verdict knows. A process that hangs, or whose machine is off,
 * closes no connection and so seems to run for a while.
 * @param {Machine} machine
 */
function applyProblems({ problems, processes }) {
  for (const process of processes) {
    const problem = problems.find((candidate) => isProblemOf(process, candidate))
    if (process.kind === 'good' && problem) process.word = problem.kind === 'no_engine' ? 'Failing' : 'Not responding'
    const hasEffects = process.kind === 'held' && problems.length > 0
    if (problem || hasEffects) process.kind = 'bad'
  }
}

/** @type {(process: Process, problem: Finding) => boolean} */
function isProblemOf({ role, name }, problem) {
  switch (role) {
    case 'server':
      return ['silent', 'server_away'].includes(problem.kind) && problem.name === name
    case 'envoy':
      return problem.kind === 'cut_off' && Boolean(problem.name?.startsWith(`${name}@`))
    case 'agent':
      return ['no_agent', 'no_engine'].includes(problem.kind)
  }
}

/**
 * healthOfMachine returns the first case that fits:
 *
 *   Down         The verdict says that the machine is down, and none of rollcall's processes runs on it.
 *   Down         Something on it has failed, and nothing else runs on it.
 *   Problem      The verdict has a problem with it, or a process or all of its endpoints have failed.
 *   Drained      An operator has drained it.
 *   Degraded     Some of its endpoints or processes are down.
 *   Idle         Nothing is known to run on it, as on an operator's workstation.
 *   Taken out    Operators have taken each of its endpoints out of service.
 *   Healthy      None of the above.
 *
 * @param {Machine} machine
 * @returns {import('./health.js').Health}
 */
function healthOfMachine(machine) {
  const { problems, processes, overrides } = machine
  const endpoints = healthOf(machine)
  const runsProcess = processes.some(({ kind }) => kind === 'good')
  const runsAnything = runsProcess || endpoints.served > 0
  const hasLostSomething = endpoints.kind === 'bad' || processes.some(({ kind }) => kind === 'bad')
  const isReportedDown = problems.some(({ kind }) => kind === 'machine')
  if (isReportedDown && !runsProcess) return { kind: 'bad', word: 'Down' }
  if (hasLostSomething && !runsAnything) return { kind: 'bad', word: 'Down' }
  if (hasLostSomething || problems.length > 0) return { kind: 'bad', word: 'Problem' }
  if (overrides.length > 0) return { kind: 'out', word: 'Drained' }
  if (endpoints.kind === 'held' || processes.some(({ kind }) => kind !== 'good')) return { kind: 'held', word: 'Degraded' }
  if (endpoints.of === 0 && !runsProcess) return { kind: 'unproven', word: 'Idle' }
  if (endpoints.of > 0 && endpoints.served === 0) return { kind: 'out', word: 'Taken out' }
  return { kind: 'good', word: 'Healthy' }
}
