// Works out what a finding is about, and which page explains it.

import { link } from './route.js'
import { hostAt } from './words.js'

/** @typedef {import('./types.js').Finding} Finding */

/**
 * ipOf returns the IP address in a text such as 10.0.0.7:7946, [fd00::7]:7946 or 10.0.0.7.
 * @param {string} address
 * @returns {string}
 */
export const ipOf = (address) => (/^(\[.*\]|[^:]*):\d+$/.test(address) ? hostAt(address).ip_address : address)

const pagesByKind = new Map([
  ['flags', 'pool'], ['disagrees', 'pool'], ['clock', 'pool'], ['refused', 'pool'],
  ['behind', 'envoys'], ['refusing', 'envoys'], ['denied', 'envoys'],
  ['drain', 'overrides'], ['conflict', 'routes'], ['not_watched', 'sites'],
])

/**
 * linkToExplanation returns the address of the page that explains a finding, if there is one.
 * @param {Finding} finding
 */
export function linkToExplanation(finding) {
  const { kind, service, machine, name = '' } = finding
  const page = pagesByKind.get(kind)
  if (machine) return link(['machines', machine])
  if (page) return link([page])
  if (kind === 'zone') return link(['machines'], { q: name.split('/').pop() })
  // A name without a dot stands for all sites.
  if (kind === 'site_down' || kind === 'site_certificate') return link(['sites'], { q: name.includes('.') ? name : '' })
  if (!service) return undefined
  // An endpoint's page explains its health checks. Only the service's page shows what real requests got.
  const isAboutRequests = kind === 'lying' || kind === 'stalled'
  const isAboutEndpoint = /:\d+$/.test(name)
  return link(isAboutEndpoint && !isAboutRequests ? ['services', service, name] : ['services', service])
}
