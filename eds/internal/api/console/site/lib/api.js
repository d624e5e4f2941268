// Speaks to the EDS server that the page came from. Paths are relative, so that a proxy may put the
// console below a prefix.

const tokenKey = 'rollcall-token'
const actorKey = 'rollcall-actor'

export const token = {
  get: () => sessionStorage.getItem(tokenKey) ?? '',
  set: (value) => (value ? sessionStorage.setItem(tokenKey, value) : sessionStorage.removeItem(tokenKey)),
}

// actor is the name that goes with overrides where no identity is proven.
export const actor = {
  get: () => localStorage.getItem(actorKey) ?? '',
  set: (value) => localStorage.setItem(actorKey, value),
}

// Problem is an answer that says no, with the sentence of the server.
export class Problem extends Error {
  // isFromProxy says that something between the browser and the EDS server has responded.
  // field is the API's name for the value that was refused, if the server has said which.
  constructor(status, detail, isFromProxy = false, field = '') {
    super(detail)
    this.status = status
    this.isFromProxy = isFromProxy
    this.field = field
  }
}

function headers(more) {
  const all = { ...more }
  if (token.get()) all.Authorization = 'Bearer ' + token.get()
  return all
}

async function refusal(response) {
  const text = await response.text()
  try {
    const problem = JSON.parse(text)
    return new Problem(response.status, problem.detail ?? problem.title ?? response.statusText, false, problem.field)
  } catch {
    const isSentence = response.headers.get('Content-Type')?.startsWith('text/plain') && text.trim() && text.length < 300
    return new Problem(response.status, isSentence ? text.trim() : `the server responded with ${response.status} ${response.statusText}`, true)
  }
}

// reads ends the requests that only read. Those to a server whose machine is off would wait for minutes after it is back.
let reads = new AbortController()

let clockOffset = 0 // ms by which the server's clock is ahead

// serverTime is the present by the server's clock. It is up to a second behind, because the Date header has whole seconds.
export const serverTime = () => Date.now() + clockOffset

const requestTimeout = 30_000 // ms; longer than a write waits for the Envoys

/**
 * request returns the value and the ETag of an answer, or throws a Problem. Writes go through writes.js.
 * @param {string} method
 * @param {string} path
 * @param {{ body?: object, match?: string, keepGroups?: boolean }} [options] - match is the ETag for If-Match
 */
export async function request(method, path, { body, match, keepGroups } = {}) {
  const more = { Accept: 'application/json' }
  if (body !== undefined) more['Content-Type'] = 'application/json'
  if (match) more['If-Match'] = match
  if (keepGroups) more['X-Rollcall-Keep-Groups'] = 'true'
  if (method !== 'GET' && actor.get()) more['X-Rollcall-Actor'] = encodeHeader(actor.get())
  const signal = AbortSignal.any([AbortSignal.timeout(requestTimeout), ...(method === 'GET' ? [reads.signal] : [])])
  let response, text
  try {
    response = await fetch(path, { method, headers: headers(more), body: body && JSON.stringify(body), signal, cache: 'no-cache' })
    if (!response.ok) throw await refusal(response)
    clockOffset = Date.parse(response.headers.get('Date')) - Date.now() || 0
    text = await response.text()
  } catch (err) {
    throw err instanceof Problem ? err : noAnswer()
  }
  return {
    value: text ? JSON.parse(text) : null, tag: response.headers.get('ETag') ?? '', unsettled: response.headers.has('X-Rollcall-Unsettled'),
    next: /<([^>]*)>; rel="next"/.exec(response.headers.get('Link') ?? '')?.[1], // page
  }
}

// encodeHeader returns the UTF-8 bytes of a text, because fetch sends each character of a header as one byte.
const encodeHeader = (text) => String.fromCharCode(...new TextEncoder().encode(text.replaceAll(/\s/g, ' ')))

// pathWith adds what is said to the query of a path.
export function pathWith(path, query = {}) {
  const said = new URLSearchParams(Object.entries(query).filter(([, value]) => value))
  return said.size ? path + (path.includes('?') ? '&' : '?') + said : path
}

export const get = (path) => request('GET', path)

export const servicePath = (name) => 'edsservice/' + encodeURIComponent(name)
export const hostPath = (name, host) => servicePath(name) + '/hosts/' + encodeURIComponent(host)

const silence = 40_000 // ms; the server sends a comment every 15 s
const pulse = { every: 1000, late: 3000, dead: 10_000 } // ms

const pause = (ms) => new Promise((done) => setTimeout(done, ms))
const noAnswer = () => new Problem(0, 'the server does not answer')

// watch asks the server again and again: one that hangs, or whose machine is off, closes no connection. It says when an answer
// is late and when it has come after all, and returns when none comes, or signal ends.
async function watch(signal, late, back) {
  for (;;) {
    await pause(pulse.every)
    let overdue = false
    const timer = setTimeout(() => signal.aborted || ((overdue = true), late()), pulse.late)
    try {
      await (await fetch('healthz', { signal: AbortSignal.any([signal, AbortSignal.timeout(pulse.dead)]), cache: 'no-store' })).text()
    } catch (err) {
      if (err.name !== 'TimeoutError') return
      reads.abort()
      reads = new AbortController()
      return
    } finally {
      clearTimeout(timer)
    }
    if (overdue) back()
  }
}

// follow hears GET /events until signal ends it. listener has opened(), event(e) and lost(problem).
// EventSource is not used: it sends no token.
export async function follow(listener, signal) {
  let last = ''
  let wait = 200
  while (!signal.aborted) {
    try {
      await stream(last, signal, () => ((wait = 200), listener.opened()), () => listener.lost(noAnswer()), (event) => ((last = event.id || last), listener.event(event)))
      listener.lost(new Problem(0, 'the server closed the event stream'))
    } catch (err) {
      if (signal.aborted) return
      listener.lost(err instanceof Problem ? err : noAnswer())
      if (err.status === 401 || err.status === 403) return
    }
    await pause(wait)
    wait = Math.min(wait * 2, 2000)
  }
}

async function stream(last, signal, opened, late, heard) {
  const quiet = new AbortController()
  let watchdog = setTimeout(() => quiet.abort(), silence)
  let open = false
  watch(quiet.signal, late, () => open && opened()).then(() => quiet.abort())
  const more = { Accept: 'text/event-stream' }
  if (last) more['Last-Event-ID'] = last
  try {
    const response = await fetch('events', { headers: headers(more), signal: AbortSignal.any([signal, quiet.signal]), cache: 'no-store' })
    if (!response.ok) throw await refusal(response)
    open = true
    opened()
    if (!last) heard({ id: '', kind: 'reset', data: {} }) // whatever came before was missed
    const parse = parser(heard)
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
    for (;;) {
      const { value, done } = await reader.read()
      if (done) return
      clearTimeout(watchdog)
      watchdog = setTimeout(() => quiet.abort(), silence)
      parse(value)
    }
  } finally {
    clearTimeout(watchdog)
    quiet.abort()
  }
}

// parser reads server-sent events as they arrive, in pieces of any size.
export function parser(heard) {
  let rest = ''
  return (text) => {
    const blocks = (rest + text).split('\n\n')
    rest = blocks.pop()
    for (const block of blocks) {
      const event = { id: '', kind: '', data: {} }
      for (const line of block.split('\n')) {
        if (line.startsWith('id: ')) event.id = line.slice(4)
        else if (line.startsWith('event: ')) event.kind = line.slice(7)
        else if (line.startsWith('data: ')) event.data = JSON.parse(line.slice(6))
      }
      if (event.kind) heard(event)
    }
  }
}
