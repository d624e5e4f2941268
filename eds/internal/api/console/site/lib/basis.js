// Every write is conditional on what its dialog has read. This module does the reading, and says what has changed since.

import { get, Problem, servicePath } from './api.js'
import { overrideOf, setBy } from './words.js'

/** @typedef {import('./types.js').Override} Override */

/**
 * A Basis is the state from which a write starts.
 * @template [T=any]
 * @typedef {object} Basis
 * @property {string} tag - the ETag for If-Match
 * @property {T} value
 * @property {string[]} facts - that state in sentences
 * @property {() => Promise<{ facts: string[] }>} reread
 */

const noOverrideTag = '"auto"'

/**
 * readBasis reads a resource. If that does not exist, the value is undefined, and the write requires that it has no override.
 * @template T
 * @param {string} path
 * @param {(value: T) => string[]} factsOf
 * @returns {Promise<Basis<T | undefined>>}
 */
export async function readBasis(path, factsOf) {
  const reread = () => readBasis(path, factsOf)
  let response
  try {
    response = await get(path)
  } catch (err) {
    if (err instanceof Problem && err.status === 404) return { tag: noOverrideTag, value: undefined, facts: [], reread }
    throw err
  }
  const { tag, value } = response
  if (!tag) throw new Error('the response has no ETag, so a change could overwrite that of another operator')
  return { tag, value, facts: factsOf(value), reread }
}

/** @param {Override} o */
function factOf(o) {
  if (!o.split?.ramp) return setBy(o)
  return `The ramp that ${o.actor || 'an operator'} started is at ${overrideOf(o)}`
}

/** @param {(Override | undefined)[]} list */
export const factsOfOverrides = (list) => [...new Set(list.filter((o) => o !== undefined).map(factOf))]

/**
 * @param {string} id
 * @returns {Promise<Basis<Override>>}
 */
export async function readOverride(id) {
  const basis = await readBasis('overrides/' + id, (/** @type {Override} */ o) => factsOfOverrides([o]))
  if (!basis.value) throw new Error('this override has been revoked or has expired')
  return { ...basis, value: basis.value }
}

/**
 * readService is the basis of a write to a service's settings or list. It covers all overrides of the service.
 * @param {string} name
 */
export const readService = (name) => readBasis(servicePath(name), (/** @type {import('../screens/service.js').Service} */ s) =>
  factsOfOverrides([s.override, s.settings, s.split?.override, ...s.hosts.map((host) => host.override)]))

/**
 * noOverride is the basis of a write that creates an override.
 * @param {(o: Override) => boolean} isInTheWay - finds the override that the write would replace
 * @returns {Basis<undefined>}
 */
export function noOverride(isInTheWay) {
  const reread = async () => ({ facts: factsOfOverrides((await get('overrides')).value.overrides.filter(isInTheWay)) })
  return { tag: noOverrideTag, value: undefined, facts: [], reread }
}

/**
 * changesSince returns what is different now, in sentences. The list is empty if that cannot be read.
 * @param {Basis[]} bases
 */
export async function changesSince(bases) {
  const changes = await Promise.all([...new Set(bases)].map(async ({ facts, reread }) => {
    const now = await reread().catch(() => ({ facts }))
    const added = now.facts.filter((fact) => !facts.includes(fact))
    return added.length > 0 ? added : facts.filter((fact) => !now.facts.includes(fact)).map((fact) => `This has ended: ${fact}`)
  }))
  return [...new Set(changes.flat())]
}
