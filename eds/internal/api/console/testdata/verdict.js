// Tests of lib/verdict.js, which run in a browser. run returns what failed.

import { empty, linked, load, unread } from '../site/lib/state.js'
import { causesOf, titleOf, verdictOf } from '../site/lib/verdict.js'

const verdict = (problems, more) => ({ problems, notes: [], services: { known: 2 }, ...more })
const zone = { kind: 'zone', name: 'a', text: 'zone a is out' }
const web = { kind: 'part', service: 'web', text: 'web: 1 of 2', because: 'zone a' }
const host = { kind: 'lying', service: 'web', name: '10.0.0.1:80', text: 'it fails', because: 'part web' }
const other = { kind: 'behind', name: 'edge-1', text: 'edge-1 is behind' }
const live = (state) => linked(state, true, 0)

const tests = {
  'problems are listed by their causes, also over several steps': (is) => {
    const said = causesOf([zone, web, host, other]).map((c) => [c.text, ...c.follows.map((f) => f.text)].join(' > ')).join('; ')
    is(said, 'zone a is out > web: 1 of 2 > it fails; edge-1 is behind')
  },
  'a problem is listed even if its cause is not, or both are said to cause each other': (is) => {
    is(causesOf([web]).length, 1)
    is(causesOf([{ ...zone, because: 'part web' }, web]).reduce((n, c) => n + 1 + c.follows.length, 0), 2)
  },
  'the title has the verdict, and how many requests fail': (is) => {
    is(titleOf(live(load(empty, 'status', verdict([zone, web], { requests: { per_s: 95.1, failed: 0.098 } })))), '✕ 1 problem · 95/s, 9.8% failed attempts · rollcall')
    is(titleOf(live(load(empty, 'status', verdict([], { requests: { per_s: 2.31 } })))), '✓ All is well · 2.3/s · rollcall')
    is(titleOf(empty), 'rollcall')
  },
  'what is old is not green': (is) => {
    const well = live(load(empty, 'status', verdict([])))
    is(verdictOf(well).kind, 'good')
    is(verdictOf(linked(well, false, 1, 'no answer')).kind, 'old')
    is(titleOf(linked(well, false, 1, 'no answer')), '? no connection · rollcall')
    is(verdictOf(unread(well, true)).kind, 'old')
  },
  'all is not well while endpoints are down': (is) => {
    const noted = load(live(load(empty, 'status', verdict([zone]))), 'status', verdict([], { notes: [zone], endpoints_down: true }))
    is(titleOf(noted), '! No problems, but some endpoints are down · rollcall')
    is(noted.news, 'No problems remain, but some endpoints are down')
  },
  'what is new is said once, consequences with their cause': (is) => {
    const first = load(empty, 'status', verdict([other]))
    is(first.news, '')
    const second = load(first, 'status', verdict([zone, web, other]))
    is(second.news, 'New: zone a is out')
    is(load(second, 'status', verdict([zone, web, other])).news, 'New: zone a is out')
    is(load(second, 'status', verdict([])).news, 'All is well again')
  },
}

export function run() {
  const failed = []
  for (const [name, test] of Object.entries(tests)) {
    try {
      test((got, want) => got === want || failed.push(`${name}: got ${got}, want ${want}`))
    } catch (err) {
      failed.push(`${name}: ${err.stack}`)
    }
  }
  return failed
}
