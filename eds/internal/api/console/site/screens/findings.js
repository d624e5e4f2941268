// Problems and notes, each with what an operator can do about it.

import { h } from '../lib/dom.js'
import { richText } from '../lib/richtext.js'
import { link } from '../lib/route.js'
import { linkToExplanation } from '../lib/subjects.js'
import { causesOf, explained, idOf } from '../lib/verdict.js'
import { count } from '../lib/words.js'

/** @typedef {import('../lib/types.js').App} App */
/** @typedef {import('../lib/types.js').Finding} Finding */
/** @typedef {import('../lib/types.js').Status} Status */

/**
 * problemList returns a card for each root cause among the findings, with its effects folded into it.
 * @param {App} app
 * @param {Finding[]} findings
 */
export function problemList(app, findings) {
  const cards = causesOf(findings).map((cause) => problemCard(app, cause, cause.follows))
  return cards.length > 0 && h('ul', { key: 'problems', class: 'troubles', 'aria-label': 'Problems' }, cards)
}

/**
 * @param {App} app
 * @param {Finding} problem
 * @param {Finding[]} effects
 */
function problemCard(app, problem, effects) {
  const { text, symptom = text } = problem
  const commands = [problem.command, problem.then].filter(Boolean)
  return h('li', { key: idOf(problem), class: 'trouble' },
    h('p', {}, h('b', {}, richText(symptom)), richText(text.slice(symptom.length)), witnesses(app.state.status, problem)),
    commands.length > 0 &&
      h('p', { class: 'commands' }, commands.map((command, i) => [i > 0 ? ' then ' : 'Run ', h('code', {}, command)])),
    effects.length > 0 && h('details', {},
      h('summary', {}, count(effects.length, 'related finding')),
      h('ul', { class: 'plain' }, effects.map((effect) => findingLine(app, effect)))),
    h('div', { class: 'buttons' }, viewButton(app, problem), remedyButton(app, problem), dismissButton(app, problem)))
}

/**
 * @param {App} app
 * @param {Finding} finding
 */
function findingLine(app, finding) {
  return h('li', {}, richText(finding.text), ' ', viewButton(app, finding), ' ', dismissButton(app, finding))
}

/**
 * witnesses says which EDS servers report a problem, unless all of them do.
 * @param {Status | null} status
 * @param {Finding} problem
 */
function witnesses(status, { seen_by: ids = [] }) {
  if (!status || ids.length === 0 || ids.length > status.servers.length) return null
  const servers = [{ id: status.server.id, address: status.gossip }, ...status.servers]
  const addresses = ids.map((id) => servers.find((server) => server.id === id)?.address ?? id.slice(0, 8))
  return h('small', {}, ` Reported by ${addresses.join(', ')}.`)
}

/**
 * @param {App} app
 * @param {Finding} finding
 */
function viewButton(app, finding) {
  const href = linkToExplanation(finding)
  const isShown = app.route.path[0] === 'machines' ? finding.machine : href === link(app.route.path)
  return href && !isShown && h('a', { class: 'button', href }, 'View')
}

/**
 * operatorScreens returns the modules with the dialogs, once they have loaded and if the user may change the fleet.
 * @param {App} app
 */
const operatorScreens = (app) => app.state.status?.you.role === 'operator' && app.screens

/**
 * remedyButton opens the dialog that does the same as the command that a problem suggests.
 * @param {App} app
 * @param {Finding} problem
 */
function remedyButton(app, { then_unpins: unpins, then_revokes: overrideID, service = '' }) {
  const screens = operatorScreens(app)
  if (!screens) return null
  if (unpins) return h('button', { onclick: () => screens.unpin(app, service) }, 'Unpin')
  if (overrideID) return h('button', { onclick: () => screens.revoke(app, overrideID) }, 'Revoke')
  return null
}

/**
 * @param {App} app
 * @param {Finding} finding
 */
function dismissButton(app, finding) {
  const screens = operatorScreens(app)
  const { dismiss } = finding
  return screens && dismiss && h('button', { onclick: () => screens.dismiss(app, finding, dismiss) }, 'Dismiss')
}

// The page of the overrides shows what these notes say.
const overrideNotes = ['ends_soon', 'without_end']

/**
 * noteList returns the findings that need no action, except those that are listed with a problem.
 * @param {App} app
 * @param {Status} status
 */
export function noteList(app, status) {
  const listedWithProblems = explained(status)
  const notes = status.notes.filter((note) => !overrideNotes.includes(note.kind) && !listedWithProblems.includes(note))
  const lines = notes.map((note) => findingLine(app, note))
  if (status.asked_only.length > 0) lines.push(unknownServicesLine(status.asked_only))
  if (lines.length === 0) return null
  const open = lines.length < 4 || status.endpoints_down || notes.some((note) => note.kind === 'container')
  return h('details', { key: 'notes', class: 'notes', open },
    h('summary', {}, count(lines.length, 'note')),
    h('ul', { class: 'plain' }, lines))
}

/** @param {string[]} names */
function unknownServicesLine(names) {
  const listed = names.slice(0, 5).join(', ') + (names.length > 5 ? ' …' : '')
  return h('li', {}, `Envoys subscribe to ${count(names.length, 'service')} with no known endpoints: ${listed}. `,
    'Check the spelling, or start the service.')
}
