import { h } from '../lib/dom.js'
import { dialog } from './dialog.js'
import { pages } from './navigation.js'

const all = [
  ...pages.map(({ key, title }) => [key, title]), ['/', 'Search'],
  ['j k', 'Move to the next or previous row'], ['Enter', 'Open the selected row'], ['Esc', 'Close the dialog'], ['?', 'Show these shortcuts'],
]

// keys lists the keyboard shortcuts.
export const keys = (app) => dialog(app, 'Keyboard shortcuts', h('dl', { class: 'keys sheet-body' }, all.map(([key, what]) => [h('dt', {}, h('kbd', {}, key)), h('dd', {}, what)])))
