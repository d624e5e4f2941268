package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// RejectedRegistration is a request to register that this server answered with an error.
type RejectedRegistration struct {
	Service     string     // Empty if the request did not contain a name.
	Sender      netip.Addr // The machine that sent the request.
	Reason      string
	Since, Last time.Time // The times of the first and the latest rejection.
}

// ReplacedService is a service that was still running when another service registered its address.
type ReplacedService struct {
	Addr                 netip.AddrPort
	Service, Replacement string
	Since                time.Time
}

// checkRejectedRegistrations reports rejected requests, because many client libraries hide the error. A rejection is a
// problem if its service has no endpoint in service, and a note otherwise.
func (s *statusBuilder) checkRejectedRegistrations(in Input) {
	notes := 0
	for _, r := range in.RejectedRegistrations {
		svc, _ := in.Snapshot.Find(r.Service)
		name := sanitize.Clean(r.Service)
		if r.IsResolved(in.Snapshot) ||
			in.Dismissed.Covers(string(finding.KindRegistrationRejected), name, r.Sender.String(), r.Since) {
			continue
		}
		found := dismissible(finding.KindRegistrationRejected, client.Finding{
			Service: name,
			Name:    r.Sender.String(),
			Since:   r.Since,
			Text: fmt.Sprintf("%s: a registration from %s was rejected: %s (correct the request on that machine)",
				cmp.Or(name, "a service without a name"), r.Sender, sanitize.Clean(r.Reason)),
		})
		if served, _ := svc.Count(); served == 0 {
			s.addProblem(finding.KindRegistrationRejected, found)
			continue
		}
		notes++
		s.addNote(notes, finding.KindRegistrationRejected, found)
	}
}

// IsResolved reports whether the sender has registered the service since the latest rejection.
func (r RejectedRegistration) IsResolved(snap *registry.Snapshot) bool {
	svc, _ := snap.Find(r.Service)
	return hasRegisteredSince(svc, r.Sender, r.Last)
}

// IsResolved reports whether the service has since registered again on the same machine.
func (r ReplacedService) IsResolved(snap *registry.Snapshot) bool {
	svc, _ := snap.Find(r.Service)
	return hasRegisteredSince(svc, r.Addr.Addr(), r.Since)
}

// hasRegisteredSince reports whether an endpoint on a machine was registered after the given time. That is how this
// server learns that the sender has succeeded at another EDS server.
func hasRegisteredSince(svc registry.Service, machine netip.Addr, since time.Time) bool {
	for ep := range svc.Each() {
		if ep.Addr.Addr() == machine && ep.Started.After(since) {
			return true
		}
	}
	return false
}

// checkReplacedServices reports services that lost their address to another service, unless they have since registered
// again on the same machine.
func (s *statusBuilder) checkReplacedServices(in Input) {
	for _, r := range in.ReplacedServices {
		if r.IsResolved(in.Snapshot) {
			continue
		}
		s.addProblem(finding.KindServiceReplaced, client.Finding{
			Service: r.Service,
			Name:    r.Addr.String(),
			Since:   r.Since,
			Text: fmt.Sprintf("%s was still running at %s when %s registered the same address and replaced it; "+
				"give each service its own port", r.Service, r.Addr, r.Replacement),
			Command: "rollcall hosts " + shellQuote(r.Replacement),
		})
	}
}
