package fleet

import "time"

// MaxLastCheck limits Crashes.LastCheck, in bytes.
const MaxLastCheck = 400

// Crashes describes the recent crashes of an application that a member supervises, as "rollcall run" does. It is not
// part of the member's metadata, which may have no room for it. The member sends it directly to the EDS servers.
type Crashes struct {
	// The exit code of the latest crash, or 128 plus the signal's number if a signal killed the application.
	ExitCode int       `json:"ExitCode"`
	Restarts int       `json:"Restarts"` // How often the application has been restarted since the first crash.
	Since    time.Time `json:"Since"`    // When the first of these crashes happened, by the member's clock.

	// StartTimedOut is true if the supervisor stopped the application because it did not become healthy in time.
	StartTimedOut bool `json:"StartTimedOut,omitempty"`
	// LastCheck says why the last health check failed. It is set only with StartTimedOut.
	LastCheck string `json:"LastCheck,omitempty"`
	// NeverHealthy is true if the application has not passed a single health check.
	NeverHealthy bool `json:"NeverHealthy,omitempty"`
	// Final is true if the application will not be restarted. The member then leaves the pool, but its endpoint counts
	// as dead rather than as shut down.
	Final bool `json:"Final,omitempty"`
	// BeforeDrain is true if the application has not crashed, but systemd has stopped it before its drain had finished. The
	// member then leaves the pool normally.
	BeforeDrain bool `json:"BeforeDrain,omitempty"`
	// Unit is the systemd unit that runs the member, or "". Sanitise it before displaying it.
	Unit string `json:"Unit,omitempty"`
}

// Equal reports whether c and o, either of which may be nil, describe the same crashes.
func (c *Crashes) Equal(o *Crashes) bool {
	if c == nil || o == nil {
		return c == o
	}
	return c.ExitCode == o.ExitCode && c.Restarts == o.Restarts && c.Since.Equal(o.Since) &&
		c.StartTimedOut == o.StartTimedOut && c.LastCheck == o.LastCheck &&
		c.NeverHealthy == o.NeverHealthy && c.Final == o.Final && c.BeforeDrain == o.BeforeDrain && c.Unit == o.Unit
}

// IsFinal reports whether the application has crashed and will not be restarted. c may be nil.
func (c *Crashes) IsFinal() bool { return c != nil && c.Final }

// IsFailedStart reports whether the supervisor has given up on an application that never became healthy. c may be nil.
func (c *Crashes) IsFailedStart() bool { return c.IsFinal() && c.NeverHealthy }

// IsBeforeDrain reports whether systemd has stopped the application before its drain had finished. c may be nil.
func (c *Crashes) IsBeforeDrain() bool { return c != nil && c.BeforeDrain }
