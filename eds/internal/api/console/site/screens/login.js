import { token } from '../lib/api.js'
import { h } from '../lib/dom.js'

// login asks for a token. It is kept for as long as this tab is open, and never in an address.
export function login(app, done) {
  const enter = (e) => {
    e.preventDefault()
    token.set(new FormData(e.target).get('token').trim())
    done()
  }
  return h('main', { class: 'login' },
    h('h1', {}, 'rollcall'),
    h('p', {}, 'This EDS server requires authentication. Enter your token to continue.'),
    app.denied && h('p', { class: 'banner bad', role: 'alert' }, app.denied),
    h('form', { onsubmit: enter },
      h('label', {}, 'Token', h('input', { name: 'token', type: 'password', autocomplete: 'off', required: true, autofocus: true })),
      h('button', { class: 'primary' }, 'Log in')),
    h('p', { class: 'hint' }, 'Create a token with ', h('code', {}, 'rollcall keygen token'), '. You do not need one if your browser has a client certificate.'))
}
