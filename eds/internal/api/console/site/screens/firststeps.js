// What a new fleet shows: the commands that bring it to its first answered request.

import { h } from '../lib/dom.js'
import { nextSteps } from './blocks.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Overview} Overview */

// The EDS servers remember requests for only an hour, so the browser remembers whether the steps are "begun" or "done".
const progressKey = 'rollcall-first-steps'

/** @param {Overview} fleet */
function hasAnsweredRequest({ last_minute: callers, services }) {
  if (callers && callers.requests > callers.server_errors + callers.unanswered) return true
  return services.some(({ done = [], failures = [] }) => done.some((n, i) => n > (failures[i] ?? 0)))
}

/**
 * areStepsOpen reports whether to show the steps, and records their progress. A browser that first sees a fleet with several
 * services or with authentication shows none, because that fleet is past the quick start.
 * @param {import('../lib/types.js').Status} status
 * @param {Overview} [fleet]
 */
function areStepsOpen({ services: { known: services }, you }, fleet) {
  const progress = localStorage.getItem(progressKey)
  if (services === 0) {
    if (progress !== 'begun') localStorage.setItem(progressKey, 'begun')
    return true
  }
  if (!fleet || progress === 'done') return false
  if (!hasAnsweredRequest(fleet)) return progress === 'begun' || (services === 1 && !you.name)
  localStorage.setItem(progressKey, 'done')
  return false
}

/**
 * @param {App} app
 * @param {Overview} [fleet]
 */
export function firstSteps(app, fleet) {
  const { status } = app.state
  if (!status || !areStepsOpen(status, fleet)) return null
  const hasService = status.services.known > 0
  const httpService = fleet?.services.find(({ name }) => !app.state.services.get(name)?.protocol?.startsWith('tcp'))
  const hide = () => {
    localStorage.setItem(progressKey, 'done')
    app.draw()
  }
  const explanation = [
    'These steps stay until a request has been answered. The commands assume the default ports. ',
    hasService && h('button', { onclick: hide }, 'Hide the steps'),
  ]
  return nextSteps('Get started', explanation, [{
    title: 'Start a service',
    text: 'This sample application registers as the service “myservice”.',
    command: 'rollcall upstream -p 8081',
    isDone: hasService,
  }, {
    title: 'Start an Envoy',
    text: 'It listens on port 10000, and chooses the service by a request’s host name.',
    command: 'rollcall envoy run --dynamic',
    isDone: status.clients.connected > 0,
  }, {
    title: 'Send a request',
    text: 'The sample application responds with its id.',
    command: `curl -H Host:${httpService?.name ?? 'myservice'} localhost:10000`,
  }])
}
