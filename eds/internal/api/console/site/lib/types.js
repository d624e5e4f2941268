// The types that screens share: the application object, and the parts of the API's responses that they read.
// openapi.yaml describes the fields. Only the type checker reads this file.

/** @typedef {import('./verdict.js').Finding & { then?: string, since?: string, dismiss?: Subject }} Finding */
/** @typedef {{ kind: string, service?: string, name?: string }} Subject */

/**
 * The response to GET /verdict.
 * @typedef {object} Status
 * @property {{ name: string, role: string }} you
 * @property {{ id: string, address: string }} server
 * @property {{ id: string, address: string, api?: string, reached: boolean }[]} servers - the other EDS servers
 * @property {string} version
 * @property {boolean} settled
 * @property {boolean} isolated
 * @property {Finding[]} problems
 * @property {Finding[]} notes
 * @property {{ known: number }} services
 * @property {{ connected: number }} clients
 * @property {{ in_force: number }} overrides
 * @property {{ per_s: number, failed?: number }} [requests]
 * @property {string[]} asked_only
 * @property {{ address: string }[]} [unheard]
 */

/**
 * What callers got in the last minute.
 * @typedef {object} Callers
 * @property {number} requests
 * @property {number} server_errors
 * @property {number} unanswered
 * @property {number} [median_ms]
 * @property {number} [p95_ms]
 */

/** @typedef {import('./machines.js').Host & { since: string, cause?: string }} Host */

/**
 * The response to GET /edsservice/NAME, with the name added.
 * @typedef {object} Service
 * @property {string} name
 * @property {string} mode
 * @property {Host[]} hosts
 * @property {number} [clients]
 * @property {Callers} [callers]
 * @property {{ requests_per_second: number, failed_per_second: number }} [load]
 * @property {{ held: number, since: string }} [guard]
 * @property {Host & { host: string }} [last]
 * @property {{ members: number, reason: string }} [refused]
 */

/**
 * @typedef {object} Override
 * @property {string} id
 * @property {string} [service]
 * @property {string} [host]
 * @property {string} [route]
 * @property {Record<string, string>} [selector]
 * @property {string} [actor]
 * @property {string} [reason]
 * @property {string} [until]
 */

/** @typedef {{ id: string, role?: string, liveness: string, since: string, started?: string, gossip?: string }} Member */

/**
 * See empty in state.js.
 * @typedef {object} State
 * @property {Status | null} status
 * @property {Map<string, Service>} services
 * @property {Map<string, Override>} overrides
 * @property {Map<string, Member>} members
 * @property {Map<string, { have: number, of: number }>} progress
 * @property {{ live: boolean, since: number, why: string }} link
 * @property {boolean} loaded
 * @property {boolean} unread
 * @property {string} news
 */

/**
 * What the API last answered for a path. See ask in app.js.
 * @template T
 * @typedef {{ value?: T, problem?: string, status?: number, known?: number }} Answer
 */

/** @typedef {{ path: string[], query: Record<string, string> }} Route */

/** @typedef {unknown} Content - anything that h accepts as a child */

/** @typedef {'good' | 'held' | 'bad' | 'out' | 'unproven'} Kind - a state's CSS class, as described in style.css */

/**
 * See app in app.js.
 * @typedef {object} App
 * @property {State} state
 * @property {Route} route
 * @property {number} now
 * @property {typeof import('../screens/all.js') | null} screens
 * @property {((app: App) => Content) | null} dialog
 * @property {string} problem
 * @property {<T>(path: string, everyMs?: number) => Answer<T>} ask
 * @property {(part: string, everyMs?: number) => Answer<unknown>} need
 * @property {(dialog: (app: App) => any) => void} open
 * @property {() => void} close
 * @property {() => void} draw
 * @property {() => void} reload
 */

export {}
