package status

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Only a health check reveals that an application which registered over HTTP has crashed, and the EDS servers take turns
// to check it. If the application restarts on another port, the new endpoint can therefore be in service before the old
// one is down. The service then seems to grow by one endpoint and lose it again, although nothing is missing.

const (
	// maxDetectionDelay is how long after the start of its replacement a crash can still be noticed.
	maxDetectionDelay = 5 * time.Second
	// minReplacedAge is how much older than its replacement an endpoint must be. Endpoints that start together do not
	// replace each other.
	minReplacedAge = time.Second
)

// earlyReplacements finds new endpoints that went into service before the crash of their predecessor was noticed. It
// maps each service to a time. Endpoints that went into service up to that time have already been counted as
// replacements, and cannot replace a second endpoint.
type earlyReplacements map[string]time.Time

// claim reports whether a new endpoint of s has already replaced the endpoint of m, which has just gone down. lost is
// that endpoint as it was while it worked.
func (usedUntil earlyReplacements) claim(
	now time.Time,
	s *registry.Service,
	lost *registry.Endpoint,
	m *fleet.Member,
) bool {
	isRegisteredWithoutAgent := m.Registered.By != "" && !m.Registered.Watched
	if !isRegisteredWithoutAgent {
		return false
	}
	var oldest *registry.Endpoint
	for e := range s.EachServed() {
		// Since is also recent for an old endpoint whose state has just changed, so Started must be recent too.
		isNew := now.Sub(e.Since) <= maxDetectionDelay && now.Sub(e.Started) <= lossWindow
		isSuccessor := e.Addr.Addr() == lost.Addr.Addr() && e.Since.Sub(lost.Since) >= minReplacedAge
		isAvailable := !e.IsDown() && e.Since.After(usedUntil[s.Name])
		if !isNew || !isSuccessor || !isAvailable {
			continue
		}
		if oldest == nil || e.Since.Before(oldest.Since) {
			oldest = e
		}
	}
	if oldest != nil {
		usedUntil[s.Name] = oldest.Since
	}
	return oldest != nil
}
