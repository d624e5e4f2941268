const says = (node) => (node?.innerText ?? '').replace(/\s+/g, ' ').trim()
const front = () => document.querySelector('dialog[open]') ?? document.body ?? document // There is no body while a page loads.
const name = (node) => node.getAttribute('aria-label') ?? says(node)

// click reports whether there was something of this name that a person could click.
const click = (within, wanted) => {
  const places = within ? [...front().querySelectorAll('tr, li, section, fieldset')].filter((node) => says(node).includes(within)) : [front()]
  const all = places.flatMap((place) => [...place.querySelectorAll('a, button, summary, label, input')])
  return hit(all.find((node) => name(node) === wanted) ?? (within && all.find((node) => name(node).startsWith(wanted))))
}

// press does the same with what a selector finds first.
const press = (selector) => hit(document.querySelector(selector))

const hit = (node) => {
  if (!node || node.disabled) return false
  node.scrollIntoView({ block: 'center', inline: 'center' })
  const { left, top, width, height } = node.getBoundingClientRect()
  if (!node.contains(document.elementFromPoint(left + width / 2, top + height / 2))) return false // something covers it, or it has no size
  node.click()
  return true
}

const fieldOf = (label) => {
  const owner = [...front().querySelectorAll('label, [aria-label]')].find((node) => name(node).startsWith(label))
  return owner?.matches('input') ? owner : owner?.querySelector('input, select, textarea')
}

const fill = (label, value) => {
  const field = fieldOf(label)
  if (!field) return false
  field.focus()
  field.value = value
  field.dispatchEvent(new Event('input', { bubbles: true }))
  field.dispatchEvent(new Event('change', { bubbles: true }))
  return true
}

// isInView reports whether a person can see a node without scrolling.
const isInView = (node) => {
  const { left, top, width, height } = node.getBoundingClientRect()
  return node.contains(document.elementFromPoint(left + width / 2, top + height / 2))
}
