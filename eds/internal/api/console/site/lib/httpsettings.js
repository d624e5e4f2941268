// The HTTP settings that a service can have.

/**
 * @typedef {object} HTTPSetting
 * @property {string} name - the name in the API
 * @property {boolean} hasLines - whether the value has one "Name: value" on each line
 */

/**
 * The list is generated from fleet/settings.go, with go test ./fleet -update.
 * @type {HTTPSetting[]}
 */
export const httpSettings = [
  { name: 'strip_prefix', hasLines: false },
  { name: 'internal', hasLines: false },
  { name: 'sticky', hasLines: false },
  { name: 'request_timeout', hasLines: false },
  { name: 'retry_on', hasLines: false },
  { name: 'headers', hasLines: true },
  { name: 'compress', hasLines: false },
  { name: 'canonical_host', hasLines: false },
]

/**
 * describeSetting returns a short phrase such as 'sticky' or 'request-timeout 2m0s'. Headers are given only by name,
 * because their values can be long.
 * @param {HTTPSetting} setting
 * @param {string} value
 */
export function describeSetting({ name, hasLines }, value) {
  const flag = name.replaceAll('_', '-')
  if (value === 'true') return flag
  if (!hasLines || value === 'off') return `${flag} ${value}`
  const names = value.split('\n').map((line) => (line.includes(': ') ? '' : 'no ') + line.split(':')[0])
  return `${flag} (${names.join(', ')})`
}
