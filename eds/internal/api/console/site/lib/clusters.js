// Merges the marks on a time axis whose icons would overlap.

/** @typedef {import('./activity.js').Happening} Happening */

/**
 * @typedef {object} Cluster
 * @property {number} begin - where its icon is, which is when its newest happening began
 * @property {Happening[]} happenings - oldest first
 * @property {Happening} lead - the happening whose icon it shows
 */

const iconSpacing = 30 // In pixels, including the room for a count.

// A problem must not hide behind the icon of something harmless.
const leadingKinds = ['bad', 'held']

/**
 * clustersOf returns the clusters, oldest first.
 * @param {Happening[]} list - newest first
 * @param {{ from: number, to: number }} period
 * @param {string} axis - selects the element that spans the period. Before its first draw, the width is a guess.
 * @returns {Cluster[]}
 */
export function clustersOf(list, { from, to }, axis) {
  const width = document.querySelector(axis)?.clientWidth || innerWidth / 2
  const reach = ((to - from) * iconSpacing) / width
  /** @type {{ begin: number, newestFirst: Happening[] }[]} */
  const groups = []
  for (const happening of list) {
    const begin = Math.max(happening.begin, from)
    const last = groups.at(-1)
    if (last && last.begin - begin < reach) last.newestFirst.push(happening)
    else groups.push({ begin, newestFirst: [happening] })
  }
  return groups.reverse().map(({ begin, newestFirst }) => {
    const [lead = newestFirst[0]] = leadingKinds.flatMap((kind) => newestFirst.filter((one) => one.kind === kind))
    return { begin, lead, happenings: newestFirst.reverse() }
  })
}
