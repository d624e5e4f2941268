// The login that Envoy checks by itself, which the API has as one value of forward_auth. See fleet/accesslist.go.

/** @typedef {{ networks: string[], users: Map<string, string> }} AccessList - users has each user's hash */

const marker = '@rollcall/'
const maxShown = 10

/**
 * accessListOf parses a value of forward_auth, and returns undefined if that is another kind of login.
 * @param {string} [value]
 * @returns {AccessList | undefined}
 */
export function accessListOf(value) {
  if (!value?.startsWith(marker)) return undefined
  /** @type {AccessList} */
  const list = { networks: [], users: new Map() }
  for (const entry of value.slice(marker.length).split(',').filter(Boolean)) {
    const [name, hash] = entry.split('=')
    if (hash) list.users.set(name, hash)
    else list.networks.push(name)
  }
  return list
}

/** describeAccessList returns a phrase such as 'users (ann, bob) or allow (198.51.100.0/24)'. @param {AccessList} list */
export function describeAccessList({ users, networks }) {
  /** @type {(flag: string, items: string[]) => string} */
  const part = (flag, items) => {
    const more = items.length > maxShown ? `, and ${items.length - maxShown} more` : ''
    return items.length > 0 ? `${flag} (${items.slice(0, maxShown).join(', ')}${more})` : ''
  }
  return [part('users', [...users.keys()]), part('allow', networks)].filter(Boolean).join(' or ') || 'no users or networks'
}

/**
 * accessChanges returns phrases such as 'revokes bob', if both values of forward_auth are access lists.
 * @param {string} [before]
 * @param {string} [after]
 */
export function accessChanges(before, after) {
  const was = accessListOf(before)
  const next = accessListOf(after)
  if (!was || !next) return []
  /** @type {(list: AccessList, other: AccessList) => string[]} */
  const onlyIn = (list, other) => [...[...list.users.keys()].filter((name) => !other.users.has(name)), ...list.networks.filter((n) => !other.networks.includes(n))]
  const renewed = [...next.users.keys()].filter((name) => was.users.has(name) && was.users.get(name) !== next.users.get(name))
  return Object.entries({ 'revokes': onlyIn(was, next), 'lets in': onlyIn(next, was), 'replaces the password of': renewed })
    .filter(([, items]) => items.length > 0)
    .map(([verb, items]) => `${verb} ${items.join(', ')}`)
}
