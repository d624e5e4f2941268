// Small charts of requests and of endpoints in service, with the values that appear under the pointer.

import { h } from '../lib/dom.js'
import { ageOfCounts, fitSpan } from '../lib/period.js'
import { figure, moment } from '../lib/words.js'

/** @typedef {{ draw: () => void }} App */
/** @typedef {{ at: number, total: number, failed: number, isGap?: boolean }} Point - requests per second at a time in milliseconds */
/** @typedef {{ from: number, to: number, points: Point[] }} Series */
/** @typedef {{ at: string, every_s: number, gaps?: number[] }} Sampling - the fields of GET /overview that give the times of its data points */

/**
 * The chart under the pointer. fraction is the position in it, from 0 on the left to 1 on the right.
 * @type {{ id: string, fraction: number, x: number, y: number } | undefined}
 */
let hovered

// A finger cannot hover, so after a touch the tooltip stays until the next touch, scroll or navigation.
for (const type of ['pointerdown', 'scroll', 'hashchange']) addEventListener(type, () => (hovered = undefined), { capture: true, passive: true })

/** @param {number} at */
const clock = (at) => moment(at).slice(11, 19)

/**
 * withValues wraps a chart so that it shows what describe returns for the position of the pointer.
 * @param {App} app
 * @param {string} id - unique on the screen
 * @param {(fraction: number) => string} describe
 * @param {object} chart
 */
function withValues(app, id, describe, chart) {
  /** @param {PointerEvent} e */
  const point = (e) => {
    const box = /** @type {Element} */ (e.currentTarget).getBoundingClientRect()
    hovered = { id, fraction: Math.min(Math.max((e.clientX - box.left) / box.width, 0), 1), x: e.clientX, y: box.top }
    app.draw()
  }
  /** @param {PointerEvent} e */
  const leave = (e) => {
    if (e.pointerType === 'touch') return
    hovered = undefined
    app.draw()
  }
  const at = hovered?.id === id && hovered
  // The tooltip shifts left as the pointer nears the right edge of the window, so that it always fits.
  return h('div', { class: 'hover', onpointermove: point, onpointerdown: point, onpointerleave: leave }, chart, at && [
    h('i', { class: 'cursor', style: { left: `${100 * at.fraction}%` } }),
    h('span', { class: 'tip', role: 'tooltip', style: { left: `${at.x}px`, top: `${at.y}px`, translate: `${(-100 * at.x) / innerWidth}% -110%` } }, describe(at.fraction)),
  ])
}

/**
 * timeAxis labels the start, the middle and the end of a period.
 * @param {number} from
 * @param {number} to
 */
export function timeAxis(from, to) {
  const length = to - from < 600_000 ? 8 : 5 // Short periods need the seconds.
  return h('div', { class: 'x-axis' }, [from, (from + to) / 2, to].map((at) => h('span', {}, clock(at).slice(0, length))))
}

/**
 * requestSpan returns the length of the time axis that all request charts of the Overview share, in milliseconds.
 * @param {import('../lib/types.js').Overview} fleet
 */
export function requestSpan({ services, every_s: seconds }) {
  const series = services.flatMap(({ done, callers }) => [done, callers?.requests])
  return fitSpan(series.map((counts) => ageOfCounts(counts, seconds)), 600_000)
}

/**
 * seriesOf converts a service's request counts from GET /overview to rates.
 * @param {Sampling} sampling
 * @param {{ done?: number[], failures?: number[] }} service
 * @param {number} span - the length of the time axis, in milliseconds
 * @returns {Series}
 */
export function seriesOf({ at, every_s: seconds, gaps = [] }, { done = [], failures = [] }, span) {
  const first = Math.max(done.findIndex(Boolean), 0) // The API pads the time before its first data with zeros.
  const to = Date.parse(at)
  const points = done.map((n, i) => ({
    at: to - (done.length - 1 - i) * seconds * 1000,
    total: n / seconds,
    failed: (failures[failures.length - done.length + i] ?? 0) / seconds,
    isGap: i < first || gaps.includes(i),
  }))
  const from = to - span
  return { from, to, points: points.filter((point) => point.at > from) }
}

/**
 * axisLimit returns the smallest round number that is at least n.
 * @param {number} n
 */
export function axisLimit(n) {
  if (n <= 1) return 1
  const power = 10 ** Math.floor(Math.log10(n))
  return power * ([1, 2, 4, 6, 8].find((step) => step * power >= n) ?? 10)
}

/**
 * requestChart draws the rates of all requests and of failed requests. A compact chart fits into a table row, where the
 * column's heading gives the period and only the top of the vertical axis is labelled.
 * @param {App} app
 * @param {string} id
 * @param {Series} series
 * @param {{ compact?: boolean }} [options]
 */
export function requestChart(app, id, { from, to, points }, { compact = false } = {}) {
  const known = points.filter((p) => !p.isGap)
  if (known.length === 0) return null
  const peak = Math.max(...known.map((p) => p.total))
  const peakFailed = Math.max(...known.map((p) => p.failed))
  const limit = axisLimit(peak)
  /** @param {Point} p */
  const x = (p) => ((1000 * (p.at - from)) / (to - from)).toFixed(1)
  /** @param {'total' | 'failed'} rate */
  const area = (rate) => runsOf(points, (p) => !p.isGap)
    .map(({ run }) => `M${x(run[0])} 100${run.map((p) => `L${x(p)} ${(100 - (100 * p[rate]) / limit).toFixed(1)}`).join('')}V100Z`).join('')
  /** @param {number} fraction */
  const describe = (fraction) => {
    const at = from + fraction * (to - from)
    const nearest = points.reduce((a, b) => (Math.abs(b.at - at) < Math.abs(a.at - at) ? b : a))
    if (nearest.isGap || at < points[0].at - (to - from) / 60) return `${clock(at)} · no data`
    return `${clock(nearest.at)} · ${figure(nearest.total)} requests/s, ${figure(nearest.failed)} failed attempts/s`
  }
  const label = `Up to ${figure(peak)} requests and ${figure(peakFailed)} failed attempts per second`
  return h('div', { class: compact ? 'chart compact' : 'chart' },
    h('div', { class: 'y-axis' }, (compact ? [limit] : [limit, limit / 2, 0]).map((rate) => h('span', {}, `${figure(rate)}/s`))),
    withValues(app, id, describe, h('svg', { class: 'area', viewBox: '0 0 1000 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
      !compact && h('path', { class: 'grid', d: 'M0 0H1000M0 50H1000' }),
      h('path', { class: 'done', d: area('total') }),
      peakFailed > 0 && h('path', { class: 'lost', d: area('failed') }))),
    !compact && timeAxis(from, to))
}

// The letters of a service's bar in GET /overview. The heights differ so that colour is not the only sign.
export const levels = [
  { letter: 'u', kind: 'good', height: 100, text: 'all endpoints in service' },
  { letter: 'p', kind: 'held', height: 55, text: 'some endpoints down' },
  { letter: 'd', kind: 'bad', height: 20, text: 'no endpoint in service' },
  { letter: 'o', kind: 'out', height: 20, text: 'taken out of service by an operator' },
]
export const letterDuration = 30_000 // ms

/**
 * ageOfBar returns how many milliseconds of a service's bar have data. The API pads the time before that with dashes.
 * @param {string} bar
 */
export const ageOfBar = (bar) => bar.replace(/^-+/, '').length * letterDuration

/**
 * inServiceChart draws how much of a service was in service in each half minute.
 * @param {App} app
 * @param {string} id
 * @param {Sampling} sampling
 * @param {string} bar - one letter for each half minute, oldest first
 */
export function inServiceChart(app, id, { at }, bar) {
  const to = Date.parse(at)
  const from = to - bar.length * letterDuration
  const present = levels.filter(({ letter }) => bar.includes(letter))
  const label = present.map(({ letter, text }) => `${text} for ${(bar.split(letter).length - 1) / 2} min`).join(', ') || 'no data'
  /** @param {number} fraction */
  const describe = (fraction) => {
    const i = Math.min(Math.floor(fraction * bar.length), bar.length - 1)
    return `${clock(from + i * letterDuration).slice(0, 5)} · ${levels.find(({ letter }) => letter === bar[i])?.text ?? 'no data'}`
  }
  const svg = h('svg', { class: 'past', viewBox: `0 0 ${5 * bar.length} 100`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
    present.map(({ letter, kind, height }) => h('path', { key: letter, class: kind, d: [...bar].map((l, i) => (l === letter ? `M${5 * i} 100v-${height}h4v${height}z` : '')).join('') })))
  return withValues(app, id, describe, svg)
}

/**
 * runsOf returns the stretches of consecutive values that pass a test, each with the index of its first value.
 * @template T
 * @param {T[]} values
 * @param {(value: T) => boolean} passes
 */
export function runsOf(values, passes) {
  /** @type {{ first: number, run: T[] }[]} */
  const runs = []
  values.forEach((value, i) => {
    if (!passes(value)) return
    if (i === 0 || !passes(values[i - 1])) runs.push({ first: i, run: [] })
    runs[runs.length - 1].run.push(value)
  })
  return runs
}
