// Package registration tests how applications enter a fleet: rollcall run, rollcall register, the HTTP API and the
// samples.
package registration
