// Containers that an agent has refused, or that have never passed their health check. They have no endpoint, so they
// appear only as notes in the verdict.

import { h } from '../lib/dom.js'

/** @typedef {{ kind: string, service?: string, name?: string, text: string }} Note */

/**
 * unservedContainers shows the containers of one service, or of all services, each with its reason.
 * @param {{ state: { status?: { notes: Note[] } | null } }} app
 * @param {string} [service]
 */
export function unservedContainers({ state }, service) {
  return (state.status?.notes ?? [])
    .filter((note) => note.kind === 'container' && (!service || note.service === service))
    .map((note) => h('p', { key: `${note.name} ${note.text}`, class: 'banner held' }, note.text))
}
