// Shows the commands and the references to the manual in a text of the EDS server.

import { h } from './dom.js'

// The EDS server does not serve the manual. The headings of its page of alerts stay the same in later releases.
const repository = 'https://github.com/rollcall-fleet/rollcall/blob/HEAD/'

/**
 * richText turns what a text has in backticks into code, and the path of an alert's section into a link.
 * @param {string} text
 */
export const richText = (text) => text.split(/`([^`]+)`/).map((part, i) => (i % 2 === 1 ? h('code', {}, part) : withLinks(part)))

/** @param {string} text */
const withLinks = (text) => text.split(/\b(docs\/alerts\.md#[a-z]+)/).map((part, i) =>
  (i % 2 === 1 ? h('a', { href: repository + part, target: '_blank', rel: 'noreferrer' }, 'the manual') : part))
