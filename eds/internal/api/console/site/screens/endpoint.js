// One endpoint: what the probes, gossip and the Envoys say of it, side by side, and what followed.

import { h } from '../lib/dom.js'
import { link } from '../lib/route.js'
import { others } from '../lib/servers.js'
import { listedHosts } from '../lib/state.js'
import { verdictOf } from '../lib/verdict.js'
import { addressOf, age, clientName, count, loadOf, lookOf, moment, overrideOf, placeOf } from '../lib/words.js'
import { act, may } from './actions.js'
import { entries } from './history.js'
import { requestsOf } from './plot.js'

export function endpoint(app) {
  const [, name, address] = app.route.path
  const read = app.need('=' + name, 2000)
  const s = app.state.services.get(name)
  const host = s && (listedHosts(s).find((other) => addressOf(other) === address) ?? s.hosts.find((other) => other.id === address))
  const why = host ? app.ask(`why/${encodeURIComponent(name)}/${encodeURIComponent(address)}`, 2000) : {}
  const past = app.ask(`history?${new URLSearchParams({ service: name, host: address, limit: 50 })}`)
  const look = host && lookOf(host)
  return [
    h('p', { class: 'crumbs' }, h('a', { href: link(['services']) }, 'Services'), ' / ', h('a', { href: link(['services', name]) }, name), ' /'),
    h('div', { class: 'title' }, h('h1', {}, address), host ? h('span', { class: 'pill ' + look.kind }, look.mark, ' ', look.word) : h('span', { class: 'pill out' }, read.status ? 'not registered' : 'Loading…'),
      host && may(app) && h('button', { class: 'primary', onclick: () => act(app, s, [host]) }, 'Change')),
    host && h('p', {}, look.reason, look.word === 'out' && host.condition_since && host.condition_since !== host.since && ` · out of service for ${age(app.now, host.condition_since)}`, ` · ${host.state} for `, age(app.now, host.since), host.started && ` · process started ${moment(host.started)}`, placeOf(host) && ` · runs ${placeOf(host)}`),
    host && safe(host, why.value, read.problem || verdictOf(app.state).old),
    why.value && witnesses(app, host, why.value),
    requestsOf(app, name + address, why.value?.load),
    why.value?.rules && h('section', {}, h('h2', {}, 'Rules that applied'), h('ol', {}, why.value.rules.map((r) => h('li', {}, r.rule, ': ', h('b', {}, r.result))))),
    host?.override && h('section', {}, h('h2', {}, 'Override'), h('p', {}, overrideOf(host.override), ` by ${host.override.actor ?? 'unknown'}`, host.override.reason && `: ${host.override.reason}`)),
    host && h('section', {}, h('h2', {}, 'Tags'), h('p', {}, Object.entries(host.tags).map(([tag, value]) => h('code', { key: tag }, `${tag}=${value} `)))),
    h('section', {}, h('h2', {}, 'History'), past.problem ? h('p', {}, past.problem) : entries(app, past.value?.history ?? [])),
  ]
}

// safe answers whether the process may be stopped without a failed request.
function safe(host, why, isOutdated) {
  const { have, of, unconfirmed } = host.acked
  if (host.state === 'dead' || host.state === 'left') return null // nothing is left to stop
  if (host.served) return h('p', { class: 'banner odd' }, 'Not safe to stop: this endpoint is receiving requests. Drain it first. The Go library and “rollcall run” do that automatically on SIGTERM.')
  if (have < of) return h('p', { class: 'banner held' }, `Not safe to stop yet: waiting for ${of - have} of ${count(of, 'Envoy')} to acknowledge its removal.`)
  if (unconfirmed > 0) return h('p', { class: 'banner held' }, `Not safe to stop: this endpoint may still receive requests. ${why?.clients?.unconfirmed?.join('. ') ?? 'An Envoy or an EDS server is unreachable'}.`)
  if (isOutdated) return h('p', { class: 'banner held' }, 'This page is out of date, so it cannot tell whether you can stop this endpoint.')
  return h('p', { class: 'banner good' }, '✓ Safe to stop once the requests in flight have finished. No connected Envoy sends it new requests.')
}

function witnesses(app, host, why) {
  const card = (title, ...rows) => h('section', { class: 'card' }, h('h2', {}, title), h('dl', {}, rows.filter(([, value]) => value !== undefined && value !== '').map(([name, value]) => [h('dt', {}, name), h('dd', {}, value)])))
  const { probe = {}, gossip = {}, clients = {}, registered, holders } = why
  return h('div', { class: 'cards' },
    card('Health check', ['Last result', probe.verdict], ['Detail', probe.detail], ['Latency', probe.latency_ms === undefined ? undefined : `${probe.latency_ms} ms`], ['Checked', probe.at && `${age(app.now, probe.at)} ago`]),
    registered
      ? card('Registration', ['Registered by', registered.by], ['Renewed', registered.renewed ? `${age(app.now, registered.renewed)} ago` : registered.late ? undefined : 'through another EDS server'], ['Overdue', registered.late ? 'yes' : 'no'])
      : card('Gossip', ['Process', host.state === 'dead' && gossip.liveness === 'alive' ? 'gossip has not yet noticed its end' : gossip.liveness], ['Since', gossip.since && age(app.now, gossip.since)], ['Address', gossip.address]),
    card('Envoys', ['Acknowledged', `${clients.have ?? 0} of ${clients.of ?? 0}`], ['Waiting for', (clients.labels ?? clients.behind ?? []).join(', ')],
      ['Unreachable', clients.unconfirmed?.join('. ')], ['In the subset of', holders && `${holders.have} of ${count(holders.of, 'Envoy')}`], ['Including', (holders?.labels ?? holders?.nodes)?.slice(0, 10).join(', ')]),
    why.loads && card(others(app.state).length > 0 ? 'Requests from this EDS server’s Envoys' : 'Requests', ...why.loads.map((l) => [clientName(l), loadOf(l)])))
}
