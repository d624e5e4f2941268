// Long names often differ only at one end, so a table must not cut them off.

import { h } from './dom.js'

const longName = /(\S{25,})/

/** @param {string} text */
export const hasLongName = (text) => longName.test(text)

/**
 * fitLongNames lets the long words in a cell wrap. Where rows have a fixed height, it shortens them in the middle instead.
 * @param {any} content - anything that h accepts as a child
 * @param {boolean} hasFixedHeight
 * @returns {unknown}
 */
export function fitLongNames(content, hasFixedHeight) {
  if (Array.isArray(content)) return content.map((child) => fitLongNames(child, hasFixedHeight))
  if (content?.children && content.tag !== 'svg') return h(content.tag, content.props, fitLongNames(content.children, hasFixedHeight))
  if (typeof content !== 'string' || !hasLongName(content)) return content
  return content.split(longName).map((part, i) => {
    if (i % 2 === 0) return part
    return hasFixedHeight ? h('span', { title: part }, shorten(part, innerWidth > 760 ? 48 : 21)) : h('span', { class: 'long-name' }, part)
  })
}

/** @type {(name: string, length: number) => string} */
export function shorten(name, length) {
  const start = Math.floor(length / 3)
  return name.length <= length ? name : `${name.slice(0, start)}…${name.slice(start + 1 - length)}`
}
