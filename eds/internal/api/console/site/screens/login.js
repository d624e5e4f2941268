import { token } from '../lib/api.js'
import { h } from '../lib/dom.js'
import { focus } from './dialog.js'

// login asks for a token. It is kept for as long as this tab is open, and never in an address.
export function login(app, done) {
  const enter = (e) => {
    e.preventDefault()
    const entered = new FormData(e.target).get('token').trim()
    if (/^[\x21-\x7e]+$/.test(entered)) {
      token.set(entered)
      return done()
    }
    app.denied = new Error('A token has no spaces, curly quotes or other special characters. Check what you have pasted.')
    app.draw()
  }
  // No token helps if a proxy, such as the one of rollcall console, refuses the page.
  if (app.denied?.isFromProxy) return h('main', { class: 'login' }, h('h1', {}, 'rollcall'), h('p', { class: 'banner bad', role: 'alert' }, `Access was refused: ${app.denied.message}`))
  return h('main', { class: 'login' },
    h('h1', {}, 'rollcall'),
    h('p', {}, 'This EDS server requires authentication. Enter your token to continue.'),
    app.denied && h('p', { class: 'banner bad', role: 'alert' }, app.denied.message),
    h('form', { onsubmit: enter },
      h('label', {}, 'Token', h('input', { name: 'token', type: 'password', autocomplete: 'off', required: true, ref: focus })),
      h('button', { class: 'primary' }, 'Log in')),
    h('p', { class: 'hint' }, 'Create a token with ', h('code', {}, 'rollcall keygen token'), '. You do not need one if your browser has a client certificate.'))
}
