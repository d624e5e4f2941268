// The address of a screen is behind the #, and holds all that it shows: a copied link shows the same.

// current reads the address: #/services/web?tab=history.
export function current(hash = location.hash) {
  const [path, query = ''] = hash.replace(/^#/, '').split('?')
  return { path: path.split('/').filter(Boolean).map(decode), query: Object.fromEntries(new URLSearchParams(query)) }
}

// decode leaves a segment with a stray % as it is, so that the screen can say that nothing has this name.
function decode(segment) {
  try {
    return decodeURIComponent(segment)
  } catch {
    return segment
  }
}

// link writes what current reads.
export function link(path, query = {}) {
  const said = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== '' && value !== undefined && value !== null))
  return '#/' + path.map(encodeURIComponent).join('/') + (said.size ? '?' + said : '')
}

// withQuery is the address of the same screen with other choices.
export const withQuery = (route, change) => link(route.path, { ...route.query, ...change })

// choose changes a choice of the screen without an entry in the browser's history.
export function choose(route, change) {
  history.replaceState(null, '', withQuery(route, change))
  dispatchEvent(new HashChangeEvent('hashchange'))
}
