// The keys that encrypt gossip, and the dialog that switches to a key or removes one.

import { readBasis } from '../lib/basis.js'
import { h } from '../lib/dom.js'
import { withQuery } from '../lib/route.js'
import { count } from '../lib/words.js'
import { may } from './actions.js'
import { commandOf } from './commands.js'
import { plan } from './plan.js'
import { table } from './table.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {{ fingerprint: string, members: number, primary: number }} Key */
/** @typedef {{ members: number, keys: Key[], silent?: string[], holders?: { member: string, keys: string[] }[] }} Keys */

/**
 * gossipKeys queries all members, so it does so rarely, and only once the user wants to see the keys.
 * @param {App} app
 */
export function gossipKeys(app) {
  if (!app.route.query.keys) return h('a', { href: withQuery(app.route, { keys: 1 }) }, 'Show which members have each key')
  /** @type {import('../lib/types.js').Answer<Keys>} */
  const { value, problem } = app.ask('keys', 60_000)
  if (problem) return h('p', {}, problem)
  if (!value) return h('p', { class: 'quiet' }, 'Querying all members…')
  const { members, keys, silent = [], holders = [] } = value
  if (keys.length === 0) return h('p', {}, 'Gossip is not encrypted. Create a key with ', h('code', {}, 'rollcall keygen gossip'), '.')
  /** @type {import('../lib/types.js').Column<Key>[]} */
  const columns = [
    ['Fingerprint', (key) => h('code', {}, key.fingerprint)],
    ['Held by', (key) => `${key.members} of ${count(members, 'member')}`],
    ['In use by', (key) => `${key.primary} of ${count(members, 'member')}`],
    ['', (key) => may(app) && [
      key.primary < members && h('button', { onclick: () => changeKey(app, key.fingerprint, 'use') }, 'Use'), ' ',
      key.primary === 0 && h('button', { onclick: () => changeKey(app, key.fingerprint, 'remove') }, 'Remove'),
    ]],
  ]
  return [
    table(columns, keys, { key: (key) => key.fingerprint, label: 'Keys', stack: true }),
    holders.length > 0 && h('details', {}, h('summary', {}, 'Keys of each member'),
      h('ul', { class: 'plain' }, holders.map((m) => h('li', { key: m.member }, h('code', {}, m.member), ': ', m.keys.join(', '))))),
    silent.length > 0 && h('p', {}, `No response from: ${silent.join(', ')}`),
  ]
}

/** @param {Keys} value */
const factsOf = ({ keys }) => keys.map(({ fingerprint, primary }) => `The key ${fingerprint} is ${primary > 0 ? 'in use' : 'not in use'}`)

/** @type {(app: App, fingerprint: string, action: 'use' | 'remove') => void} */
function changeKey(app, fingerprint, action) {
  /** @type {import('./fields.js').Form} */
  const form = {}
  /** @type {import('../lib/basis.js').Basis} */
  let basis
  const verb = action === 'use' ? 'Use' : 'Remove'
  plan(app, {
    title: () => `${verb} the gossip key ${fingerprint}`,
    load: async () => {
      basis = await readBasis('keys', factsOf)
    },
    does: () => verb,
    expected: () => describeChange(basis.value, fingerprint, action),
    writes: () => [{ method: action === 'use' ? 'PUT' : 'DELETE', path: 'keys/' + fingerprint, query: { reason: form.reason }, basis, cannotWait: true }],
    success: action === 'use' ? 'The members encrypt with this key.' : 'The key has been removed.',
    command: () => commandOf({}, ['keys', action, fingerprint]),
  }, form)
}

/** @type {(value: Keys, fingerprint: string, action: 'use' | 'remove') => unknown} */
function describeChange({ members, keys, silent = [] }, fingerprint, action) {
  const { members: holders = 0, primary = 0 } = keys.find((key) => key.fingerprint === fingerprint) ?? {}
  const effect = action === 'use'
    ? 'All members will encrypt with it, and keep their other keys.'
    : 'It will be removed from all of them, so a process that has only this key can no longer join.'
  return [
    h('p', { class: 'preview' }, `${holders} of ${count(members, 'member')} have this key, and ${primary} encrypt with it. ${effect}`),
    silent.length > 0 && h('p', { class: 'banner held' }, `No response from: ${silent.join(', ')}`),
  ]
}
