package sitecerts

import (
	"cmp"
	"crypto/x509"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
)

// Record is what the EDS servers store and share about one host. Its two parts are immutable, and either may be nil.
type Record struct {
	Host        string       `json:"host"`
	Certificate *Certificate `json:"certificate,omitempty"`
	Attempt     *Attempt     `json:"attempt,omitempty"`
}

// Certificate is a certificate and the circumstances in which it was ordered.
type Certificate struct {
	sitekeys.Certificate
	Directory string `json:"directory"` // The URL of the CA that issued it.
	// The time of the last revocation of a machine with access to keys, as known when the certificate was ordered. A
	// machine with a later revocation may have the key.
	AfterRevocation time.Time `json:"after_revocation,omitzero"`
	// When the host's certificate was last replaced because of a revocation, oldest first.
	Replacements []time.Time `json:"replacements,omitempty"`

	leaf *x509.Certificate
}

func (c *Certificate) lifetime() time.Duration { return c.leaf.NotAfter.Sub(c.leaf.NotBefore) }

// isValid reports whether c exists and has not expired.
func (c *Certificate) isValid(now time.Time) bool { return c != nil && now.Before(c.leaf.NotAfter) }

// issuedAt returns the zero time if c is nil.
func (c *Certificate) issuedAt() time.Time {
	if c == nil {
		return time.Time{}
	}
	return c.IssuedAt
}

// Phase is the state of an Attempt.
type Phase string

// The phases of an attempt. A successful attempt has none, because the new certificate makes it obsolete.
const (
	// An operator has asked for an order, which no server has started yet.
	phaseRequested Phase = "requested"
	// A server has started an order. It already counts as a failure, because the server may be killed before it ends.
	phaseOrdering Phase = "ordering"
	// The order has failed.
	phaseFailed Phase = "failed"
	// The CA had an error of its own and issued nothing, so the attempt does not count against the host.
	phaseUnavailable Phase = "unavailable"
)

// Attempt is the latest attempt to get a host's next certificate, together with what the earlier ones imply.
type Attempt struct {
	Replaces time.Time `json:"replaces,omitzero"` // The IssuedAt of the certificate to be replaced, if there is one.
	Seq      int       `json:"seq"`               // Increases with every change.
	Server   string    `json:"server"`            // The server that made the change.
	At       time.Time `json:"at"`                // When it did so.
	Phase    Phase     `json:"phase"`

	Failures int    `json:"failures,omitempty"` // The failures since the last success.
	Error    string `json:"error,omitempty"`    // The reason for the last failure.
	// How many steps of the backoff have been used. It starts again in a new situation.
	Step int `json:"step,omitempty"`
	// When the last failures that count against the CA's limit happened, oldest first.
	Recent []time.Time `json:"recent,omitempty"`
	// The situation of each of the last failed orders, oldest first. See hostInput.situation.
	Tried []string `json:"tried,omitempty"`
	// The time before which the CA at Directory has asked not to be contacted about this host.
	RetryAfter time.Time `json:"retry_after,omitzero"`
	Directory  string    `json:"directory,omitempty"`
}

// supersedes reports whether a replaces o, which may be nil. Of two concurrent attempts, the earlier one wins, so that a
// server which notices a rival is the one that gives way.
func (a *Attempt) supersedes(o *Attempt) bool {
	return o == nil || cmp.Or(
		a.Replaces.Compare(o.Replaces), cmp.Compare(a.Seq, o.Seq), o.At.Compare(a.At), cmp.Compare(a.Server, o.Server),
	) > 0
}

// merge returns the newer parts of two records of a host. The result does not depend on their order.
func (r Record) merge(o Record) Record {
	r.Host = o.Host
	if o.Certificate != nil && (r.Certificate == nil || o.Certificate.Supersedes(r.Certificate.Certificate)) {
		r.Certificate = o.Certificate
	}
	if o.Attempt != nil && o.Attempt.supersedes(r.Attempt) {
		r.Attempt = o.Attempt
	}
	if r.Attempt != nil && r.Attempt.Replaces.Before(r.Certificate.issuedAt()) {
		r.Attempt = nil
	}
	return r
}

// parsed prepares a record that was read from disk or from another server. A damaged certificate counts as absent, so
// that it gets replaced. The result is usable even if there is an error.
func (r Record) parsed() (Record, error) {
	if r.Certificate == nil {
		return r, nil
	}
	c := *r.Certificate
	c.Host = r.Host
	chain, err := c.Parse()
	if err != nil {
		r.Certificate = nil
		return r, err
	}
	c.leaf = chain[0]
	r.Certificate = &c
	return r, nil
}

// nextAttempt returns a copy of the record's attempt that supersedes it.
func (r Record) nextAttempt(phase Phase, server string, now time.Time) *Attempt {
	next := Attempt{Replaces: r.Certificate.issuedAt()}
	if r.Attempt != nil {
		next = *r.Attempt
	}
	next.Seq++
	next.Phase = phase
	next.Server = server
	next.At = now.UTC()
	return &next
}

// isObsolete reports whether the record of a host that has no route may be deleted. Failures are kept for a day, so that
// a route that comes and goes does not reset the backoff.
func (r Record) isObsolete(now time.Time) bool {
	if r.Certificate.isValid(now) {
		return false
	}
	return r.Attempt == nil || (now.Sub(r.Attempt.At) > day && now.After(r.Attempt.RetryAfter))
}
