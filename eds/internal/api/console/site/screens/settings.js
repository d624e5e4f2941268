// The dialog that shows a service's effective settings, and lets an operator override them.

import { accessListOf } from '../lib/accesslist.js'
import { get, servicePath } from '../lib/api.js'
import { h } from '../lib/dom.js'
import { httpSettings } from '../lib/httpsettings.js'
import { age } from '../lib/words.js'
import { commandOf } from './commands.js'
import { opened, plan } from './plan.js'

/** @typedef {{ name: string, value: string, source: string, declared?: string, agree?: number, of?: number }} Setting */
/**
 * @typedef {object} Form
 * @property {Setting[]} settings
 * @property {Record<string, string>} before - the operator's override when the dialog opened
 * @property {Record<string, string>} values - the text of each field; an empty one means no override
 * @property {string} [seen] - the service's ETag, with which a concurrent change is detected
 * @property {string} [end]
 * @property {string} [reason]
 */

/** @param {string} name */
const flagOf = (name) => name.replaceAll('_', '-')

/** hasLines reports whether a setting's value has one item on each line. @param {string} name */
const hasLines = (name) => httpSettings.some((setting) => setting.name === name && setting.hasLines)

// What each setting does, worded as in the help of `rollcall set`.
const helpByName = new Map([
  ['protocol', 'protocol that Envoy uses to connect to the endpoints: http1, h2 or https'],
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
 * @param {Form} form
 */
function changesOf({ settings, before, values }) {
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
 * @param {Form} form
 */
function addAccessFields(form) {
  const at = form.settings.findIndex(({ name }) => name === 'forward_auth') + 1
  form.settings.splice(at, 0, ...accessFields.map((name) => ({ name, value: 'off', source: 'default' })))
  const list = accessListOf(form.before.forward_auth)
  if (!list) return
  form.before = { ...form.before, forward_auth: 'users and allow' }
  if (list.users.size > 0) form.before.users = [...list.users.keys()].join(',')
  if (list.networks.length > 0) form.before.allow = list.networks.join(',')
}

/**
 * editSettings opens the dialog. The EDS server supplies the list of settings and validates their values.
 * @param {object} app
 * @param {string} service
 */
export async function editSettings(app, service) {
  const title = `Settings of ${service}`
  /** @type {Form} */
  const form = { settings: [], before: {}, values: {} }
  const open = await opened(app, title, form, async () => {
    form.seen = (await get(servicePath(service))).tag
    const { value } = await get('settings/' + encodeURIComponent(service))
    form.settings = value.settings
    form.before = value.override ?? {}
    addAccessFields(form)
    form.values = Object.fromEntries(form.settings.map(({ name }) => [name, form.before[name] ?? '']))
  })
  if (!open) return
  // All settings of a service share one expiry, so editing one of them must not give the others a new one by default.
  const { until, reason = '' } = form.before
  Object.assign(form, { end: until ?? '', reason })
  const keepsExpiry = () => form.end === (until ?? '')
  plan(app, {
    title,
    does: () => 'Save',
    end: until ? [until, `${age(Date.now(), until)} (unchanged)`] : undefined,
    fields: (_, set) => [
      h('p', {}, 'A value overrides what the endpoints declare. Empty a field to remove its override. Write one header on each line, such as X-Frame-Options: DENY.'),
      h('p', { class: 'quiet' }, 'Headers, compression and the canonical host apply to the service’s host names, but not to its own name.'),
      form.settings.map((setting) => h('label', { key: setting.name }, labelOf(setting.name), h(hasLines(setting.name) ? 'textarea' : 'input', {
        value: form.values[setting.name],
        placeholder: hintOf(setting),
        oninput: (/** @type {{ target: HTMLInputElement }} */ e) => set({ values: { ...form.values, [setting.name]: e.target.value } }),
      }))),
    ],
    writes: () => {
      const changes = Object.fromEntries(changesOf(form).map(({ name, value }) => [name, value]))
      if (Object.keys(changes).length === 0 && (keepsExpiry() || !form.before.id)) return []
      const body = { ...changes, ...(!keepsExpiry() && { expires_in: form.end || null }), ...(form.reason && { reason: form.reason }) }
      return [{ method: 'PATCH', path: servicePath(service), body, match: form.seen }]
    },
    command: () => {
      const flags = changesOf(form).flatMap(({ name, value }) => (value ?? 'auto').split('\n').map((item) => `--${flagOf(name)}=${item}`))
      return commandOf({ ...form, end: form.end || 'forever' }, ['set', service, ...flags], !keepsExpiry())
    },
  }, form)
}

/**
 * requireLogin opens a dialog that takes the service's name, so that a service can be protected before it first starts.
 * @param {object} app
 */
export function requireLogin(app) {
  const form = { service: '', users: '', allow: '', forward_auth: '', end: '', reason: '' }
  /** @type {(label: string, name: 'service' | 'users' | 'allow' | 'forward_auth', placeholder: string, set: (change: object) => void) => object} */
  const field = (label, name, placeholder, set) => h('label', {}, label, h('input', {
    value: form[name],
    required: name === 'service',
    placeholder,
    oninput: (/** @type {{ target: HTMLInputElement }} */ e) => set({ [name]: e.target.value.trim() }),
  }))
  const login = () => Object.entries({ users: form.users, allow: form.allow, forward_auth: form.forward_auth }).filter(([, value]) => value)
  plan(app, {
    title: 'Require a login',
    does: () => 'Save',
    ends: () => false,
    fields: (_, set) => [
      h('p', {}, 'The service need not exist yet, so check its spelling. To change or remove its login later, use Settings on its page.'),
      field('Service to protect', 'service', 'wiki', set),
      h('p', {}, 'Give users, networks or both, or else a login service. rollcall generates a password for each user.'),
      field('Users', 'users', 'ann,bob', set),
      field('Networks that need no password', 'allow', '198.51.100.0/24', set),
      field('Login service and path', 'forward_auth', 'sso/', set),
    ],
    writes: () => {
      if (!form.service || login().length === 0) return []
      const body = { ...Object.fromEntries(login()), ...(form.reason && { reason: form.reason }) }
      return [{ method: 'PATCH', path: servicePath(form.service), query: { ahead: true }, body }]
    },
    command: () => commandOf(form, ['set', form.service, ...login().map(([name, value]) => `--${flagOf(name)}=${value}`), '--ahead'], false),
  }, form)
}
