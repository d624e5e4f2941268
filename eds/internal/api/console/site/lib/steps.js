// The steps of a ramp, as people write them: 5%/10m, 25%/30m, 100%.

/** @typedef {{ share: number, for?: string }} Step */

/** @param {Step[]} steps */
export const formatSteps = (steps) => steps.map((step) => `${step.share}%${step.for ? '/' + shortDuration(step.for) : ''}`).join(', ')

/**
 * shortDuration turns the API's 1h0m0s into 1h.
 * @param {string} duration
 */
export const shortDuration = (duration) => duration.replace(/(?<=[hm])0s$/, '').replace(/(?<=h)0m$/, '')

/**
 * parseSteps returns the steps, or says what is wrong with them.
 * @param {string} text
 * @returns {{ steps: Step[], mistake?: string }}
 */
export function parseSteps(text) {
  const parts = text.split(/,|\s+(?=[\d.]+%)/).map((part) => part.trim()).filter(Boolean)
  /** @type {Step[]} */
  const steps = []
  for (const [i, part] of parts.entries()) {
    const [, share, time] = /^(\d+(?:\.\d{1,3})?) *%? *(?:\/(.*))?$/.exec(part) ?? []
    const duration = time?.replaceAll(' ', '').replace(/(?<=\d)(?:(s)ec(?:ond)?|(m)in(?:ute)?|(h)(?:ou)?r|(d)ay)s?/g, '$1$2$3$4')
    const isLast = i === parts.length - 1
    if (!share || Number(share) > 100) return { steps, mistake: `“${part}” does not begin with a share from 0% to 100%.` }
    if (isLast && duration) return { steps, mistake: `The last step is permanent, so write it without a duration: ${share}%.` }
    if (!isLast && !/^(\d+(\.\d+)?[smhd])+$/.test(duration ?? '')) {
      return { steps, mistake: `“${part}” needs a duration, as in ${share}%/30s, ${share}%/10m or ${share}%/2h.` }
    }
    steps.push({ share: Number(share), for: duration })
  }
  return steps.length < 2 ? { steps, mistake: 'Enter at least two steps, such as 5%/10m, 100%.' } : { steps }
}
