// Asks a person before requests fail for a change, as rollcall's commands do.

// consequence says what a person should know before a change, by its preview; '' for nothing.
export function consequence(preview) {
  const { service, served, services, route, changes = [] } = preview
  const failing = [preview, ...changes].find((c) => c.split?.dropped > 0)
  if (failing) return `${failing.split.dropped}% of the requests to ${failing.service} would fail, because a group in its split would have no endpoints in service`
  const little = changes.filter((c) => 2 * c.served.after < c.served.before).map((c) => `${c.service} (${c.served.after} of ${c.served.before})`)
  if (little.length > 0) return `Fewer than half of the endpoints would remain in service: ${little.slice(0, 5).join(', ')}${little.length > 5 ? ' …' : ''}`
  if (served?.before > 0 && served.after === 0) return `${service} would have no endpoints in service, so every request to it would fail`
  if (Object.keys(services?.before ?? {}).length > 0 && Object.keys(services.after ?? {}).length === 0) return `No service would handle requests for ${route}`
  return ''
}

// agreed reports whether a person wants a change with this preview.
export function agreed(preview) {
  const what = consequence(preview)
  return !what || confirm(what + '. Continue?')
}

/** @typedef {{ served?: { before: number, after: number }, split?: { dropped?: number } }} ServicePreview */

/**
 * safeguardsFor returns the conditions with which the server rejects an outage that a confirmed preview did not show.
 * @param {ServicePreview & { changes?: ServicePreview[] }} preview
 * @returns {{ keep: number, keepGroups: boolean }}
 */
export function safeguardsFor(preview) {
  const { served, changes } = preview
  const emptiesService = changes ? changes.some((c) => c.served.before > 0 && c.served.after === 0) : !served?.after
  const emptiesGroup = (changes ?? [preview]).some((c) => c.split?.dropped > 0)
  return { keep: emptiesService ? 0 : 1, keepGroups: !emptiesGroup }
}
