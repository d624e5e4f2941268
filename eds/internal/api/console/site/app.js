// The console: one state, filled by the API and kept true by its events; each screen is a function of
// it. Nothing here decides anything about the fleet.

import { follow, get, Problem, servicePath, token } from './lib/api.js'
import { render } from './lib/dom.js'
import { first } from './lib/first.js'
import { current } from './lib/route.js'
import { apply, empty, linked, load, unread } from './lib/state.js'
import { titleOf } from './lib/verdict.js'
import { frame } from './screens/frame.js'

// The parts of the state that screens need. A service alone is '=' and its name.
const parts = { status: 'verdict', services: 'edsservice?limit=1000', overrides: 'overrides', members: 'members' }

// app is what screens get. They read it, and ask for changes through its functions.
const app = {
  state: empty,
  route: current(),
  now: Date.now(),
  screens: null, // all but the overview, once they are loaded
  dialog: null, // what stands before the screen: a function of app
  opened: 0, // dialogs
  problem: '', // of the last request of the person
  ask,
  need,
  open: (dialog) => ((app.dialog = dialog), app.opened++, draw()),
  hasInput: () => Boolean(app.dialog?.hasInput?.()), // that would be lost with the dialog
  outdated,
  close: () => ((app.dialog = null), draw()),
  draw,
  reload,
}

let drawing = false

function draw() {
  if (drawing) return
  drawing = true
  requestAnimationFrame(() => {
    drawing = false
    app.now = Date.now()
    render(document.getElementById('app'), app.locked ? app.screens?.login(app, start) : frame(app))
  })
}

function update(state) {
  if (state === app.state) return
  app.state = state
  const title = titleOf(state) // not in draw: nothing is drawn in a tab that nobody sees
  if (document.title !== title) document.title = title
  draw()
}

// What the API has answered, by path, kept while a screen shows it.
const answers = new Map()

/**
 * ask returns what the path answers: value and problem are absent until it is known. asked is when the last answer was
 * asked for, known when the last one with a value was. It is asked again after changes of the fleet, and every so many milliseconds, but not while an answer
 * takes long.
 */
function ask(path, every = 10_000, read = () => get(path)) {
  let a = answers.get(path)
  if (!a) answers.set(path, (a = { at: -Infinity, took: 0, created: Date.now() }))
  a.used = Date.now()
  if (!a.loading && a.used - a.at > Math.max(a.stale ? 300 : every, Math.min(5 * a.took, every + 1500))) a.loading = answer(a, read)
  return a
}

async function answer(a, read) {
  const asked = Date.now()
  const by = token.get()
  a.stale = false
  try {
    const { value } = await read()
    Object.assign(a, { value, problem: undefined, status: 200, known: asked })
  } catch (err) {
    if (!(err instanceof Problem)) reportError(err)
    else if (err.status === 401 || a === answers.get(parts.status)) refused(err, by) // only the verdict is open to every role
    Object.assign(a, { problem: err.message, status: err.status })
  }
  Object.assign(a, { asked, at: Date.now(), took: Date.now() - asked, loading: undefined })
  if (a.stale) setTimeout(draw, 350)
  draw()
}

// outdated returns an answer that the screen shows, or lacks, although it has not been read for a while. A refusal is the screen's
// to explain.
function outdated() {
  const isRefusal = ({ status }) => status >= 400 && status < 500 && status !== 429
  return [...answers.values()].find((a) => a.problem && !isRefusal(a) && a.used >= app.now && app.now - (a.known ?? a.created) > 5000)
}

// need has a part of the state be read now, and again while a screen needs it.
function need(part, every) {
  const name = part.startsWith('=') ? part.slice(1) : undefined
  const path = name === undefined ? parts[part] : servicePath(name)
  return ask(path, every, async () => {
    if (part === 'services') return pages(path)
    const { value } = await ((part === 'status' && first()) || get(path))
    update(name === undefined ? load(app.state, part, value) : load(app.state, 'service', { ...value, name }))
    return { value }
  })
}

// pages loads all services, some at a time: the first ones are shown while the others are on their way.
async function pages(path) {
  const gone = new Set(app.state.services.keys())
  while (path) {
    const { value, next } = await get(path)
    for (const name of Object.keys(value)) gone.delete(name)
    update(load(app.state, 'services', value))
    path = next
  }
  update(load(app.state, 'gone', gone))
  return {}
}

// reload has all that is shown be read again at once.
function reload() {
  for (const a of answers.values()) Object.assign(a, { at: -Infinity, stale: true })
  draw()
}

// refused asks for a token if the present one was refused: the answer to a request by an earlier one may come late.
function refused(err, by = token.get()) {
  if ((err.status === 401 || err.status === 403) && by === token.get()) lock(err)
}

function heard(event) {
  if (event.kind === 'reset') return reload()
  update(apply(app.state, event, Date.now()))
  for (const [path, a] of answers) a.stale ||= event.kind !== 'progress' || path === servicePath(event.data.service)
  if (document.hidden) need('status')
}

let following

// start reads the verdict first: on a slow line everything else can wait.
async function start() {
  following?.abort()
  const { signal } = (following = new AbortController())
  app.locked = false
  app.denied = undefined
  answers.clear()
  await need('status').loading
  loadScreens()
  if (signal.aborted) return
  follow({
    opened: () => {
      if (app.state.link.why) reload() // no event says what has changed at the other servers
      update(linked(app.state, true, Date.now()))
    },
    event: heard,
    lost: (err) => {
      refused(err)
      update(linked(app.state, false, Date.now(), err.message))
    },
  }, signal)
}

// loadScreens loads all but the overview. Once they are there, they can be opened while the server is away.
async function loadScreens() {
  try {
    app.screens ??= await import('./screens/all.js')
  } catch {
    setTimeout(loadScreens, 2000) // the server does not answer
  }
  draw()
}

function lock(problem) {
  following?.abort()
  if (token.get() || problem.status === 403) app.denied = problem // else there was nothing to deny yet
  token.set('')
  app.locked = true
  draw()
}

addEventListener('hashchange', () => {
  const [was, is] = [app.route.path.join('/'), current()]
  app.route = is
  if (was !== is.path.join('/')) { // what is chosen on a screen closes no dialog that was opened since
    answers.clear() // another screen reads what it shows
    if (!app.hasInput()) app.dialog = null // a swipe back is easily made by accident
    scrollTo(0, 0)
  }
  app.problem = ''
  draw()
})
addEventListener('beforeunload', (e) => app.hasInput() && e.preventDefault())
addEventListener('scroll', draw, { passive: true })
addEventListener('resize', draw, { passive: true })
document.addEventListener('visibilitychange', draw)
setInterval(() => {
  for (const [path, a] of answers) if (Date.now() - a.used > 5000) answers.delete(path)
  const read = answers.get(parts.status)
  update(unread(app.state, Boolean(read?.problem) && Date.now() - read.known > 5000))
  if (!document.hidden) draw() // ages
  else if (!app.locked) need('status', 10_000)
}, 1000)

start()
draw()
