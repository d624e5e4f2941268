// What a fleet without services shows: the commands that bring it to its first request.

import { nextSteps } from './blocks.js'

/** @param {import('../lib/types.js').Status | null} status */
export function firstSteps(status) {
  const steps = [{
    title: 'Start a service',
    text: 'This sample application registers as the service “myservice”.',
    command: 'rollcall upstream -p 8081',
  }]
  if (!status?.clients.connected) {
    steps.push({
      title: 'Start an Envoy',
      text: 'It listens on port 10000, and chooses the service by a request’s host name.',
      command: 'rollcall envoy run --dynamic',
    }, {
      title: 'Send a request',
      text: 'The sample application responds with its id.',
      command: 'curl -H Host:myservice localhost:10000',
    })
  }
  return nextSteps('Get started', 'No service has registered yet. This page updates as soon as one does. The commands assume the default ports.', steps)
}
