// A list of deploys, reboots, overrides and problems along a vertical line.

import { h } from '../lib/dom.js'
import { richText } from '../lib/richtext.js'
import { link } from '../lib/route.js'
import { age, moment } from '../lib/words.js'
import { withCommas } from './blocks.js'

/** @typedef {import('../lib/activity.js').Happening} Happening */

const maxAffected = 6 // The number of services that are listed for a machine.

// Each icon is an SVG path on a grid of 20 by 20.
const icons = {
  deploy: 'M10 16V4M5 9l5-5 5 5',
  reboot: 'M10 3v7M6 5.5a6.2 6.2 0 108 0',
  override: 'M10 3.5a6.5 6.5 0 100 13 6.5 6.5 0 000-13zM5.5 14.5l9-9',
  other: 'M4 16l1-4 8-8 3 3-8 8z',
  problem: 'M5.5 5.5l9 9M14.5 5.5l-9 9',
  recovery: 'M4.5 10.5l4 4 7-9',
}

/** @param {Happening} happening */
function happeningIcon({ group, kind }) {
  return h('span', { class: `happening-icon ${kind ?? ''}`, 'aria-hidden': 'true' },
    h('svg', { class: 'icon', viewBox: '0 0 20 20' }, h('path', { d: icons[kind === 'good' ? 'recovery' : group] })))
}

/**
 * clusterIcon stands for all happenings of a cluster, and says how many there are.
 * @param {import('../lib/clusters.js').Cluster} cluster
 */
export function clusterIcon({ lead, happenings }) {
  return h('span', { class: 'cluster-icon', 'data-count': happenings.length > 1 && happenings.length }, happeningIcon(lead))
}

/**
 * @param {Happening[]} list - newest first
 * @param {number} now
 */
export function happeningList(list, now) {
  return h('ol', { class: 'happenings' }, list.map((happening) => h('li', {},
    happening.isUndated ? h('span', { class: 'undated' }, 'Ongoing') : timeOf(happening.begin, now),
    happeningIcon(happening),
    h('span', { class: `happening-label ${happening.kind ?? ''}` }, happening.label),
    h('div', {},
      h('p', {}, subjectLink(happening), ' ', happening.label === 'Problem' ? richText(happening.title) : happening.title),
      h('p', { class: 'quiet' }, happening.detail, affectedLinks(happening))))))
}

/** @type {(at: number, now: number) => object} */
function timeOf(at, now) {
  const iso = new Date(at).toISOString()
  return h('time', { datetime: iso, title: moment(at) }, moment(at).slice(11, 19), ' ', h('small', {}, `${age(now, iso)} ago`))
}

/** @param {string} name */
const serviceLink = (name) => h('a', { href: link(['services', name]) }, name)

/** @param {Happening} happening */
function subjectLink({ service, machine }) {
  if (machine) return h('a', { class: 'name', href: link(['machines'], { q: machine }) }, machine)
  return service && h('a', { class: 'name', href: link(['services', service]) }, service)
}

/** @param {Happening} happening */
function affectedLinks({ affected }) {
  if (!affected) return null
  const more = affected.length - maxAffected
  return [': ', withCommas(affected.slice(0, maxAffected).map(serviceLink)), more > 0 && ` and ${more} more`]
}
