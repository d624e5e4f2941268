import { h } from '../lib/dom.js'

// assignment shows what an Envoy gets for the service, and how it differs from what was seen before.
export function assignment(app, s) {
  const now = app.ask('v1/registration/' + encodeURIComponent(s.name), 2000)
  const text = now.value ? JSON.stringify(now.value, null, 2).split('\n') : []
  const key = text.join('\n')
  if (key && seen.name !== s.name) seen = { name: s.name, now: key, before: '' }
  else if (key && seen.now !== key) seen = { name: s.name, now: key, before: seen.now }
  const before = new Set(seen.before ? seen.before.split('\n') : text)
  const gone = seen.before.split('\n').filter((line) => line && !text.includes(line))
  return [
    h('p', { class: 'quiet' }, 'These are the endpoints that Envoy receives for this service. After a change, added lines are marked with + and removed lines with −.'),
    now.problem && h('p', { class: 'banner bad' }, now.problem),
    h('pre', { class: 'assignment' }, gone.map((line, i) => h('span', { key: 'gone' + i, class: 'gone' }, '− ' + line + '\n')),
      text.map((line, i) => h('span', { key: i, class: before.has(line) ? undefined : 'new' }, (before.has(line) ? '  ' : '+ ') + line + '\n'))),
  ]
}

let seen = { name: '', now: '', before: '' }
