import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { aboutOf, addressOf, clientName, count, lookOf, moment, overrideOf } from '../lib/words.js'

let paused = null

// events is the stream of changes as it arrives. It can be paused to read.
export function events(app) {
  const list = paused ?? app.state.events
  const toggle = () => {
    paused = paused ? null : app.state.events
    app.draw()
  }
  return [
    h('h1', {}, 'Events'),
    h('div', { class: 'tools' }, h('button', { 'aria-pressed': String(paused !== null), onclick: toggle }, paused ? 'Resume' : 'Pause'),
      h('span', { class: 'quiet' }, paused ? `Paused, ${count(Math.max(app.state.events.indexOf(paused[0]), 0), 'new event')}` : 'Showing changes as they happen')),
    list.length === 0 ? h('p', { class: 'empty' }, 'Nothing has changed since this page was opened.') : lines(app, list.slice(0, 300)),
  ]
}

// lines writes events as sentences.
export function lines(app, list) {
  return h('ul', { class: 'plain entries' }, list.map((e) => h('li', { key: e.id }, h('time', { title: moment(e.at) }, moment(e.at).slice(11, 19)), ' ', about(e))))
}

function about({ kind, data }) {
  const service = data.service && h('a', { href: link(['services', data.service]) }, data.service)
  switch (kind) {
    case 'endpoint':
      return [service, ' ', h('code', {}, addressOf(data)), ' ', data.change === 'removed' ? 'removed' : [`${lookOf(data).mark} ${lookOf(data).word}`, lookOf(data).reason].filter(Boolean).join(': ')]
    case 'override':
      return ['override ', data.change, ': ', service, ' ', aboutOf(data), ' ', overrideOf(data), data.actor && ` by ${data.actor}`, data.reason && ` (${data.reason})`]
    case 'member':
      return [`member ${data.id.slice(0, 8)} ${data.change}: `, service ?? data.role, ` ${data.late ? 'overdue' : data.pending ? 'joining' : data.liveness}`, data.quarantine && `, rejected: ${data.quarantine}`]
    case 'client':
      return [`Envoy ${clientName(data)} `, data.refused ? `rejected an update: ${data.refused}` : { added: 'connected', removed: 'disconnected' }[data.change] ?? data.change]
    case 'guard':
      return [service ?? 'this EDS server', data.change === 'removed' ? ': the guard has ended' : data.service ? `: the guard is keeping ${count(data.held, 'unreachable endpoint')} in service` : ': no endpoint is reachable']
    default:
      return kind
  }
}
