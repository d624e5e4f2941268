// The requests to an endpoint, from when the page was opened. Drawn, and as numbers for screen readers.

import { h } from '../lib/dom.js'
import { loadOf } from '../lib/words.js'
import { requestChart } from './chart.js'

const shown = 60 // points of requests
let requests = { about: '', points: [] } // of what is shown now

// requestsOf draws the requests to an endpoint, and those that fail.
export function requestsOf(app, about, load) {
  const { now } = app
  if (!load) return null
  if (requests.about !== about) requests = { about, points: [] }
  const { points } = requests
  if (!points.length || now - points.at(-1).at >= 1000) points.push({ ...load, at: now })
  if (points.length > shown) points.shift()
  const series = { from: now - shown * 1000, to: now, points: points.map((p) => ({ at: p.at, total: p.requests_per_second, failed: p.failed_per_second })) }
  return h('figure', { class: 'requests' },
    h('figcaption', {}, `Requests reported by Envoys since you opened this page (now ${loadOf(load)})`), requestChart(app, 'requests', series))
}
