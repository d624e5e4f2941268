package ledger

import (
	"slices"
	"time"
)

// TypeProgress describes how up to date a client is with clusters, listeners or routes. Unlike assignments, each of
// these types is tracked as a whole.
type TypeProgress struct {
	Name        string // Name is "clusters", "listeners" or "routes".
	Sent, Acked string // Sent and Acked are versions, or "" for none.

	// Refused lists the resources whose current content the client rejects, where "*" means a whole response. All other
	// resources still reach the client.
	Refused []string
	Reason  string // Reason is the client's latest explanation for Refused.

	BehindSince time.Time // BehindSince has the same meaning as in Progress. SetTypeProgress fills it in.
}

// SetTypeProgress records the client's progress with one resource type.
func (a *Acks) SetTypeProgress(k TypeProgress) {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.IndexFunc(a.types, func(b TypeProgress) bool { return b.Name == k.Name })
	if i < 0 {
		i = len(a.types)
		a.types = append(a.types, TypeProgress{})
	}
	if k.Sent != k.Acked {
		if k.BehindSince = a.types[i].BehindSince; k.BehindSince.IsZero() {
			k.BehindSince = time.Now()
		}
	}
	a.types[i] = k
}

// AckedVersionOf returns the version of a resource type that the client has acknowledged, and whether it subscribes to
// that type.
func (a *Acks) AckedVersionOf(typeName string) (version string, subscribed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.types {
		if t.Name == typeName {
			return t.Acked, true
		}
	}
	return "", false
}
