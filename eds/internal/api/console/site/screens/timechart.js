// Several charts above one time axis. They share marks for what happened, and a cursor that shows all their values at one
// moment. The cursor follows a mouse, a finger or the arrow keys.

import { sentenceOf } from '../lib/activity.js'
import { clustersOf } from '../lib/clusters.js'
import { h } from '../lib/dom.js'
import { moment } from '../lib/words.js'
import { axisLimit, runsOf } from './chart.js'
import { clusterIcon } from './happenings.js'

/** @typedef {import('../lib/activity.js').Happening} Happening */
/** @typedef {{ from: number, to: number }} Period - in milliseconds */

/**
 * @typedef {object} Trace
 * @property {string} name
 * @property {string} look - its CSS classes in charts.css
 * @property {(number | undefined)[]} values - one for each step, oldest first, and undefined where none is known
 */

/**
 * A chart has either traces with a vertical axis, or a strip of states.
 * @typedef {object} Chart
 * @property {string} title
 * @property {string} [note] - follows the title
 * @property {(step: number) => string | undefined} describe - its values at a step, if they are known
 * @property {Trace[]} [traces]
 * @property {(value: number) => string} [format] - writes a label of the vertical axis
 * @property {number} [minLimit] - the lowest top of the vertical axis, so that noise looks small
 * @property {(string | undefined)[]} [states] - a state's CSS class for each step
 */

/** @typedef {Period & { steps: number, charts: Chart[], marks: Happening[] }} Panel */

/**
 * The step under the cursor, or undefined while there is no cursor.
 * @type {number | undefined}
 */
let cursor

// A finger cannot hover, so after a touch the cursor stays until the next touch or navigation.
for (const type of ['pointerdown', 'hashchange']) addEventListener(type, () => (cursor = undefined), { capture: true })

const stepsByKey = new Map([
  ['ArrowLeft', -1], ['ArrowRight', 1], ['PageDown', -30], ['PageUp', 30], ['Home', -Infinity], ['End', Infinity],
])

// The cursor reports the marks within this share of the axis, because a finger cannot hit a line exactly.
const markReach = 0.015

/** @type {(value: number, min: number, max: number) => number} */
const clamp = (value, min, max) => Math.min(Math.max(value, min), max)

/** @type {(period: Period, at: number) => number} */
export const percentAt = ({ from, to }, at) => clamp((100 * (at - from)) / (to - from), 0, 100)

/** @type {(panel: Panel, step: number) => number} */
const endOfStep = ({ from, to, steps }, step) => from + ((step + 1) * (to - from)) / steps

/**
 * clockAxis labels round times of the day within a period of at least five minutes.
 * @param {Period} period
 */
export function clockAxis(period) {
  const minutes = [1, 2, 5, 10, 30, 60, 180].find((n) => (period.to - period.from) / (n * 60_000) <= 8) ?? 360
  const interval = minutes * 60_000
  const zoneOffset = new Date(period.to).getTimezoneOffset() * 60_000
  const labels = []
  for (let at = Math.ceil((period.from - zoneOffset) / interval) * interval + zoneOffset; at <= period.to; at += interval) {
    labels.push(h('span', { style: { left: `${percentAt(period, at)}%` } }, moment(at).slice(11, 16)))
  }
  return h('div', { class: 'clock-axis' }, labels)
}

/**
 * timeCharts draws a panel. To a screen reader it is a slider over time, whose value is what the tooltip shows.
 * @param {{ draw: () => void }} app
 * @param {Panel} panel
 */
export function timeCharts(app, panel) {
  const step = Math.min(cursor ?? Infinity, panel.steps - 1)
  const { time, values, marks } = readingAt(panel, step)
  return h('div', {
    class: 'timecharts',
    role: 'slider',
    tabindex: 0,
    'aria-label': `Time in the charts: ${panel.charts.map((chart) => chart.title).join(', ')}`,
    'aria-valuemin': 0,
    'aria-valuemax': panel.steps - 1,
    'aria-valuenow': step,
    'aria-valuetext': [time, ...values.map((value) => value.join(': ')), ...marks].join('. '),
    ...cursorListeners(app, panel.steps),
  },
  flags(panel),
  panel.charts.map(chartRow),
  clockAxis(panel),
  h('div', { class: 'timecharts-overlay' },
    panel.marks.map((mark) => h('i', { class: 'mark-line', style: { left: `${percentAt(panel, mark.begin)}%` } })),
    cursor !== undefined && tooltip(panel, step)))
}

/** @type {(app: { draw: () => void }, steps: number) => object} */
function cursorListeners(app, steps) {
  /** @param {number | undefined} step */
  const moveTo = (step) => {
    cursor = step === undefined ? undefined : clamp(step, 0, steps - 1)
    app.draw()
  }
  /** @param {PointerEvent} e */
  const point = (e) => {
    const box = /** @type {Element} */ (e.currentTarget).getBoundingClientRect()
    moveTo(Math.floor((steps * (e.clientX - box.left)) / box.width))
  }
  /** @param {KeyboardEvent} e */
  const press = (e) => {
    const distance = stepsByKey.get(e.key)
    if (e.key === 'Escape') moveTo(undefined)
    if (distance === undefined || e.altKey || e.metaKey) return
    e.preventDefault()
    moveTo((cursor ?? steps - 1) + distance)
  }
  return {
    onpointerdown: point,
    onpointermove: point,
    onpointerleave: (/** @type {PointerEvent} */ e) => e.pointerType !== 'touch' && moveTo(undefined),
    onkeydown: press,
    onfocus: () => moveTo(cursor ?? steps - 1),
    onblur: () => moveTo(undefined),
  }
}

/** @type {(panel: Panel, step: number) => { time: string, values: string[][], marks: string[] }} */
function readingAt(panel, step) {
  const at = endOfStep(panel, step)
  const reach = Math.max(markReach, 1 / panel.steps) * (panel.to - panel.from) // The cursor moves in whole steps.
  return {
    time: moment(at).slice(11, 19),
    values: panel.charts.map((chart) => [chart.title, chart.describe(step) ?? 'no data']),
    marks: panel.marks.filter((mark) => mark.begin - reach <= at && at <= mark.end + reach).slice(0, 4).map(sentenceOf),
  }
}

/** @type {(panel: Panel, step: number) => object[]} */
function tooltip(panel, step) {
  const { time, values, marks } = readingAt(panel, step)
  const percent = (100 * (step + 0.5)) / panel.steps
  const style = { '--at': `${percent}%` }
  return [
    h('i', { class: 'cursor-line', style }),
    h('div', { class: `reading ${percent > 50 ? 'before' : 'after'}`, role: 'tooltip', style },
      h('b', {}, time),
      h('dl', {}, values.map(([title, value]) => [h('dt', {}, title), h('dd', {}, value)])),
      marks.map((sentence) => h('p', {}, sentence))),
  ]
}

/**
 * flags labels the marks. Each label uses the room before its mark, so that the latest deploy is readable at the right edge.
 * @param {Panel} panel
 */
function flags(panel) {
  const clusters = clustersOf(panel.marks, panel, '.flags')
  return clusters.length > 0 && h('div', { class: 'flags' }, clusters.map((cluster, i) => {
    const left = i > 0 ? percentAt(panel, clusters[i - 1].begin) : 0
    const style = { left: `${left}%`, width: `${percentAt(panel, cluster.begin) - left}%` }
    const { happenings, lead } = cluster
    const labels = happenings.length === 1 ? [lead.version ?? lead.label] : new Set(happenings.map((mark) => mark.label))
    return h('span', { class: 'flag', style },
      h('span', { class: 'flag-text' }, h('span', {}, [...labels].join(', '))),
      clusterIcon(cluster))
  }))
}

/** @param {Chart} chart */
function chartRow(chart) {
  const traces = chart.traces ?? []
  const legend = traces.length > 1 && traces.map(({ name, look }) => h('span', { class: `legend ${look}` }, name))
  return h('figure', { key: chart.title, class: 'timechart', 'data-chart': chart.title },
    h('figcaption', {}, h('b', {}, chart.title), chart.note, legend),
    chart.states ? strip(chart.states) : plot(chart))
}

/** @param {Chart} chart */
function plot({ traces = [], format = String, minLimit = 1 }) {
  const peak = Math.max(minLimit, ...traces.flatMap((trace) => trace.values.map((value) => value ?? 0)))
  const limit = axisLimit(peak)
  return h('div', { class: 'plot' },
    h('div', { class: 'plot-scale' }, [limit, limit / 2, 0].map((value) => h('span', {}, format(value)))),
    h('svg', { viewBox: `0 0 ${traces[0].values.length} 100`, preserveAspectRatio: 'none' },
      h('path', { class: 'grid', d: [0, 50, 100].map((y) => `M0 ${y}H${traces[0].values.length}`).join('') }),
      traces.map((trace) => traceShapes(trace, limit))))
}

/** @type {(trace: Trace, limit: number) => object} */
function traceShapes({ look, values }, limit) {
  const isState = /\b(bad|held)\b/.test(look)
  let line = ''
  let area = ''
  // A trace in the colour of a failure is grey where it is zero, so that a healthy service shows no red.
  for (const { first, run } of runsOf(values, (value) => (isState ? Boolean(value) : value !== undefined))) {
    const heights = run.map((value) => (100 - (100 * Number(value)) / limit).toFixed(1))
    // The value of a step is drawn at its middle, and the ends are extended so that a single value is visible.
    const points = `${first} ${heights[0]}${heights.map((y, i) => `L${first + i + 0.5} ${y}`).join('')}H${first + run.length}`
    line += `M${points}`
    area += `M${first} 100L${points}V100Z`
  }
  const zero = isState && runsOf(values, (value) => value === 0).map(({ first, run }) => `M${first} 100h${run.length}`).join('')
  return h('g', { class: `trace ${look}` },
    zero && h('path', { class: 'trace-line zero', d: zero }),
    h('path', { class: 'trace-area', d: area }),
    h('path', { class: 'trace-line', d: line }))
}

// The heights differ so that colour is not the only sign of a state.
const stripHeights = { good: 100, held: 65, bad: 35, out: 35 }

/** @param {(string | undefined)[]} states */
function strip(states) {
  return h('svg', { class: 'strip past', viewBox: `0 0 ${states.length} 100`, preserveAspectRatio: 'none' },
    Object.entries(stripHeights).map(([kind, height]) => {
      const boxes = runsOf(states, (state) => state === kind).map(({ first, run }) => `M${first} 100v-${height}h${run.length}V100Z`)
      return h('path', { key: kind, class: kind, d: boxes.join('') })
    }))
}
