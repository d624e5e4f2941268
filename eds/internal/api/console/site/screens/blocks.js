// The building blocks that give all screens the same design: headings, cards, figures and badges.

import { h } from '../lib/dom.js'

/** @typedef {import('../lib/types.js').Content} Content */
/** @typedef {import('../lib/types.js').Kind} Kind */

/** Each state has a mark, so that colour is not the only sign of it. */
export const marks = { good: '●', held: '◐', bad: '✕', out: '⊘', unproven: '○' }

/**
 * pageHeading returns the title of a screen, with a line of explanation below it and controls at its side.
 * @param {Content} title
 * @param {Content} [explanation]
 * @param {Content} [controls]
 */
export function pageHeading(title, explanation, controls) {
  return h('div', { class: 'page-head' },
    h('div', {}, h('h1', {}, title), explanation && h('p', {}, explanation)),
    controls && h('div', { class: 'buttons' }, controls))
}

/**
 * sectionHeading returns the title of a part of a screen, with a short summary and a link or a button at the far end.
 * @param {string} title
 * @param {Content} [summary]
 * @param {Content} [control]
 */
export function sectionHeading(title, summary, control) {
  return h('div', { class: 'section-head' }, h('h2', {}, title), summary && h('span', { class: 'quiet' }, summary), control)
}

/**
 * @param {string} title
 * @param {...Content} content
 */
export const card = (title, ...content) => h('section', { key: title, class: 'card' }, h('h2', {}, title), content)

/**
 * @typedef {object} Figure
 * @property {string} label
 * @property {Content} value
 * @property {string} [unit]
 * @property {Kind} [kind] - only bad and held colour the value
 * @property {Content} [detail]
 * @property {Content} [chart]
 */

/**
 * figures returns a row of summary cards. It leaves out the entries that are false or undefined.
 * @param {string} label - the row's name for screen readers
 * @param {(Figure | false | undefined)[]} list
 */
export function figures(label, list) {
  const cards = list.map((entry) => entry && figureCard(entry))
  return cards.some(Boolean) && h('ul', { class: 'figures', 'aria-label': label }, cards)
}

const meanings = { good: 'working', unproven: 'not checked', out: 'taken out', held: 'impaired', bad: 'failing' }

/**
 * countFigure returns a card that says how many of some things are in a good state, or false if there are none at all.
 * @param {string} label
 * @param {Kind[]} kinds - the state of each thing
 * @returns {Figure | false}
 */
export function countFigure(label, kinds) {
  /** @param {string} wanted */
  const countOf = (wanted) => kinds.filter((kind) => kind === wanted).length
  const groups = Object.entries(meanings).map(([kind, meaning]) => ({ kind, size: countOf(kind), meaning }))
  return kinds.length > 0 && { label, value: countOf('good'), unit: `of ${kinds.length}`, chart: proportions(groups) }
}

/** @param {Figure} figure */
function figureCard({ label, value, unit, kind, detail, chart }) {
  return h('li', { key: label, class: 'figure' },
    h('div', { class: 'figure-label' }, label),
    h('div', { class: `figure-value ${kind ?? ''}` }, value, unit && h('small', {}, ' ', unit)),
    detail && h('div', { class: 'figure-detail' }, detail),
    chart && h('div', { class: 'figure-chart' }, chart))
}

/**
 * badge returns a state in a word or two.
 * @param {Kind} kind
 * @param {string} text
 */
export function badge(kind, text) {
  return h('span', { class: `badge ${kind}` }, h('span', { 'aria-hidden': 'true' }, marks[kind]), ' ', text)
}

/**
 * proportions draws groups of things as the parts of one bar.
 * @param {{ kind: string, size: number, meaning: string }[]} groups - each with a Kind
 */
export function proportions(groups) {
  const present = groups.filter(({ size }) => size > 0)
  const label = present.map(({ size, meaning }) => `${size} ${meaning}`).join(', ') || 'no endpoints'
  return h('span', { class: 'bar', role: 'img', 'aria-label': label, title: label },
    present.map(({ kind, size }) => h('i', { key: kind, class: kind, style: { 'flex-grow': String(size) } })))
}

/**
 * nextSteps fills a screen that has nothing to show yet with the commands that change that.
 * @param {string} title
 * @param {Content} explanation
 * @param {{ title: string, text: string, command: string, isDone?: boolean }[]} steps
 */
export function nextSteps(title, explanation, steps) {
  return h('section', { class: 'empty' },
    h('h2', {}, title),
    h('p', {}, explanation),
    h('ol', { class: 'steps' }, steps.map((step) =>
      h('li', {}, h('h3', {}, step.title, step.isDone && h('span', { class: 'well' }, ' ✓ Done')),
        !step.isDone && [h('p', {}, step.text), h('pre', {}, step.command)]))))
}

/**
 * @param {Content[]} items
 * @returns {Content[]} the items with commas between them
 */
export const withCommas = (items) => items.map((item, i) => [i > 0 && ', ', item])
