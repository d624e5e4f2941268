// What a form does, for scripts and to learn them: as a command and as curl.

import { pathWith } from '../lib/api.js'

const quote = (text) => (/^[\w.:\/@=%,-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`)

// commandOf writes a command of rollcall with the terms of a form.
export function commandOf(form, words, ends = true) {
  const duration = form.end !== form.until && (form.end || (form.until && 'forever')) // The commands keep an expiry by default.
  return ['rollcall', ...words.map((word) => quote(String(word))), ends && duration && `--for ${duration}`, form.reason && `--reason ${quote(form.reason)}`].filter(Boolean).join(' ')
}

/** curlOf writes a request to this server. @param {import('../lib/writes.js').Write} write */
export function curlOf({ method, path, query, body }) {
  const url = new URL(pathWith(path, query), new URL('.', document.baseURI))
  return `curl -X ${method} ${quote(url.href)}` + (body ? ` -H 'content-type: application/json' -d ${quote(JSON.stringify(body))}` : '')
}
