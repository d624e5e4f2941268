// The dialog that shows a service's effective settings, and lets an operator override them.

import { accessListOf } from '../lib/accesslist.js'
import { get, servicePath } from '../lib/api.js'
import { readService } from '../lib/basis.js'
import { h } from '../lib/dom.js'
import { httpSettings } from '../lib/httpsettings.js'
import { commandOf } from './commands.js'
import { expiresIn, field, keepsExpiry, termsOf } from './fields.js'
import { plan } from './plan.js'

/** @typedef {{ name: string, value: string, source: string, declared?: string, agree?: number, of?: number }} Setting */
/**
 * The settings of a service when its dialog opened.
 * @typedef {object} Current
 * @property {Setting[]} settings
 * @property {Record<string, string>} before - the operator's override
 */
/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('./fields.js').Form} Form */

/** @param {string} name */
const flagOf = (name) => name.replaceAll('_', '-')

/** hasLines reports whether a setting's value has one item on each line. @param {string} name */
const hasLines = (name) => httpSettings.some((setting) => setting.name === name && setting.hasLines)

// What each setting does, worded as in the help of `rollcall set`.
const helpByName = new Map([
  ['protocol', 'protocol that Envoy uses to connect to the endpoints: http1, h2, https, tcp or tcp-pool'],
  ['lb_policy', 'load balancing policy, such as adaptive, round_robin or ring_hash'],
  ['near', 'which endpoints clients prefer: zone (their zone, then their region), region, or off'],
  ['warmup', 'time over which a new endpoint reaches its full weight'],
  ['aperture', 'number of endpoints that each client receives, or off'],
  ['users', 'let in these users from anywhere, such as ann,bob; each new one gets a password, and so does ann:new'],
  ['allow', 'let in the callers from these networks or addresses, such as 198.51.100.0/24, without a password'],
])
for (const { name, help } of httpSettings) helpByName.set(name, help)

/** @param {string} name */
const labelOf = (name) => [flagOf(name), ' ', h('small', {}, helpByName.get(name))]

/** hintOf says what applies while a field is empty. @param {Setting} setting */
function hintOf({ value, source, declared, agree, of }) {
  if (declared) return `${declared} (${agree} of ${of} endpoints)`
  return source === 'operator' ? 'Not overridden' : `${value} (${source === 'server' ? 'EDS server' : source})`
}

const accessFields = ['users', 'allow']

/**
 * changesOf returns the settings that were edited, with null for an override that was removed. A service has one login, so a write
 * cannot have both forward_auth and a list. The emptied fields of the login that is replaced are therefore left out.
 * @param {Current} current
 * @param {Form} values - the text of each field; an empty one means no override
 */
function changesOf({ settings, before }, values) {
  const changes = settings
    .map(({ name }) => ({ name, value: values[name].trim() || null }))
    .filter(({ name, value }) => value !== (before[name] ?? null))
  if (!changes.some(({ name }) => name === 'forward_auth')) return changes
  const replaced = changes.some(({ name, value }) => value && accessFields.includes(name)) ? ['forward_auth'] : accessFields
  return changes.filter(({ name, value }) => value || !replaced.includes(name))
}

/**
 * addAccessFields gives the users and the networks a field each. The field forward-auth then only says that there is such a login,
 * and emptying it removes the login.
 * @param {Current} current
 */
function addAccessFields(current) {
  const at = current.settings.findIndex(({ name }) => name === 'forward_auth') + 1
  current.settings.splice(at, 0, ...accessFields.map((name) => ({ name, value: 'off', source: 'default' })))
  const list = accessListOf(current.before.forward_auth)
  if (!list) return
  current.before = { ...current.before, forward_auth: 'users and allow' }
  if (list.users.size > 0) current.before.users = [...list.users.keys()].join(',')
  if (list.networks.length > 0) current.before.allow = list.networks.join(',')
}

/**
 * editSettings opens the dialog. The EDS server supplies the list of settings and validates their values.
 * @param {App} app
 * @param {string} service
 */
export function editSettings(app, service) {
  /** @type {Form} */
  const form = {}
  /** @type {Current} */
  let current
  /** @type {import('../lib/basis.js').Basis} */
  let basis
  const load = async () => {
    basis = await readService(service)
    const { value } = await get('settings/' + encodeURIComponent(service))
    current = { settings: value.settings, before: value.override ?? {} }
    addAccessFields(current)
    for (const { name } of current.settings) form[name] = current.before[name] ?? ''
    // All settings of a service share one expiry, so editing one of them must not give the others a new one by default.
    Object.assign(form, termsOf(value.override))
  }
  // Without a duration, a new value would outlast the override. A removal cannot have one.
  const sendsExpiry = () => !keepsExpiry(form) || (Boolean(form.end) && changesOf(current, form).some(({ value }) => value))
  plan(app, {
    title: () => `Settings of ${service}`,
    load,
    does: () => 'Save',
    fields: (editor) => [
      h('p', {}, 'A value overrides what the endpoints declare. Empty a field to remove its override. Write one header on each line, such as X-Frame-Options: DENY.'),
      h('p', { class: 'quiet' }, 'Headers, compression and the canonical host apply to the service’s host names, but not to its own name.'),
      current.settings.map((setting) =>
        field(editor, setting.name, labelOf(setting.name), { tag: hasLines(setting.name) ? 'textarea' : 'input', placeholder: hintOf(setting) })),
    ],
    hasDuration: () => true,
    writes: () => {
      const changes = Object.fromEntries(changesOf(current, form).map(({ name, value }) => [name, value]))
      const changesTerms = current.before.id && (!keepsExpiry(form) || form.reason !== (current.before.reason ?? ''))
      if (Object.keys(changes).length === 0 && !changesTerms) return []
      const body = { ...changes, ...(sendsExpiry() && { expires_in: expiresIn(form) }), reason: form.reason }
      return [{ method: 'PATCH', path: servicePath(service), body, basis }]
    },
    command: () => {
      const flags = changesOf(current, form).flatMap(({ name, value }) => String(value ?? 'auto').split('\n').map((item) => `--${flagOf(name)}=${item}`))
      return commandOf({ reason: form.reason, end: expiresIn(form) ?? 'forever' }, ['set', service, ...flags], sendsExpiry())
    },
  }, form)
}

/**
 * requireLogin opens a dialog that takes the service's name, so that a service can be protected before it first starts.
 * @param {App} app
 */
export function requireLogin(app) {
  /** @type {Form} */
  const form = { service: '', users: '', allow: '', forward_auth: '' }
  /** @type {Map<string, import('../lib/basis.js').Basis>} The first reading of each service whose name was typed. */
  const bases = new Map()
  const service = () => form.service.trim()
  const login = () => [...accessFields, 'forward_auth'].map((name) => [name, form[name].trim()]).filter(([, value]) => value)
  plan(app, {
    title: () => 'Require a login',
    prepare: async () => {
      const name = service()
      if (!bases.has(name)) bases.set(name, await readService(name))
    },
    does: () => 'Save',
    fields: (editor) => [
      h('p', {}, 'The service need not exist yet, so check its spelling. To change or remove its login later, use Settings on its page.'),
      field(editor, 'service', 'Service to protect', { placeholder: 'wiki' }),
      h('p', {}, 'Give users, networks or both, or else a login service. rollcall generates a password for each user.'),
      field(editor, 'users', 'Users', { placeholder: 'ann,bob' }),
      field(editor, 'allow', 'Networks that need no password', { placeholder: '198.51.100.0/24' }),
      field(editor, 'forward_auth', 'Login service and path', { placeholder: 'sso/' }),
    ],
    check: () => ({
      service: !service() && 'Enter the name of a service.',
      users: login().length === 0 && 'Enter users, networks or a login service.',
      forward_auth: form.forward_auth.trim() && login().length > 1 && 'A service has one login, so leave this or the two fields above empty.',
    }),
    fieldOf: () => (bases.has(service()) ? undefined : 'service'),
    writes: () => {
      const basis = bases.get(service())
      const body = { ...Object.fromEntries(login()), ...(form.reason && { reason: form.reason }) }
      return basis ? [{ method: 'PATCH', path: servicePath(service()), query: { ahead: true }, body, basis }] : []
    },
    command: () => commandOf(form, ['set', service(), ...login().map(([name, value]) => `--${flagOf(name)}=${value}`), '--ahead'], false),
  }, form)
}
