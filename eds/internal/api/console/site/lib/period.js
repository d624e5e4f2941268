// Fits a time axis to its data, so that the charts of a new fleet are not mostly empty.

import { count } from './words.js'

// The shortest axis, in milliseconds. A shorter one would have too few points to show a trend.
const minSpan = 300_000

/**
 * fitSpan returns the length of a time axis. All values are in milliseconds.
 * @param {number[]} ages - how far back each series or entry reaches
 * @param {number} maxSpan
 */
export const fitSpan = (ages, maxSpan) => Math.min(Math.max(minSpan, ...ages), maxSpan)

/**
 * ageOfCounts returns how many milliseconds of a series have data. The API pads the time before that with zeros.
 * @param {number[] | undefined} counts - oldest first
 * @param {number} seconds - the time that each count covers
 */
export function ageOfCounts(counts, seconds) {
  if (!counts?.some(Boolean)) return 0
  return (counts.length - counts.findIndex(Boolean)) * seconds * 1000
}

/** @param {number} span - in milliseconds */
export const minutesOf = (span) => Math.floor(span / 60_000)

/** @param {number} span - in milliseconds */
export const titleOfSpan = (span) => (minutesOf(span) === 60 ? 'Last hour' : `Last ${count(minutesOf(span), 'minute')}`)
