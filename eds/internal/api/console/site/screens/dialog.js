import { h } from '../lib/dom.js'

// dialog stands before the screen until it is closed. The browser keeps the focus in it. A click outside does not close it,
// because that would lose its input, and Esc asks first if there is any.
export function dialog(app, title, ...content) {
  const own = app.dialog // another one may be open by the time that the browser says that this one was closed
  const onclose = () => app.dialog === own && app.close()
  const oncancel = (e) => app.hasInput() && !confirm('Discard what you have entered?') && e.preventDefault()
  return h('dialog', { key: 'dialog' + app.opened, 'aria-label': title, ref: show, onclose, oncancel, onclick: ignoreDoubleClick },
    h('div', { class: 'sheet' },
      h('header', {}, h('h2', {}, title), h('button', { class: 'quiet', 'aria-label': 'Close', onclick: close }, '✕')),
      content))
}

// Left to itself, the browser closes a dialog at the second Esc in a row, and does not let the page refuse.
addEventListener('keydown', (e) => {
  const open = document.querySelector('dialog[open]')
  if (!open || e.key !== 'Escape' || e.isComposing) return
  e.preventDefault()
  if (open.dispatchEvent(new Event('cancel', { cancelable: true }))) open.close()
})

// closeButton ends a dialog that shows a result.
export const closeButton = () => h('div', { class: 'buttons' }, h('button', { class: 'primary', autofocus: true, ref: focus, onclick: close }, 'Close'))

// The second half of a double click may hit a button that the first half has brought up.
const ignoreDoubleClick = (e) => e.detail > 1 && e.target.closest('button') && e.preventDefault()

const close = (e) => e.detail <= 1 && e.target.closest('dialog').close()

// focus is a ref that does what autofocus does only once in a page.
export const focus = (node) => queueMicrotask(() => node.focus({ preventScroll: true }))

function show(node) {
  queueMicrotask(() => node.isConnected && !node.open && node.showModal())
}
