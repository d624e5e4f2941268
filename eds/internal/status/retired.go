package status

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// isRetired reports whether an operator has retired a service since its last endpoint went out of service.
func isRetired(svc *registry.Service, dismissed dismissal.Set) bool {
	return !isServing(svc) && dismissed.Covers(string(finding.KindEmpty), svc.Name, "", retirableSince(svc))
}

// retirableSince returns the earliest time at which a `rollcall retire` applies to the current outage of an empty
// service. After a normal shutdown that is the start of the service's last process, because OutSince advances when a
// drain completes.
func retirableSince(svc *registry.Service) time.Time {
	if svc.HasShutDown() && !svc.Last.Started.IsZero() && svc.Last.Started.Before(svc.OutSince) {
		return svc.Last.Started
	}
	return svc.OutSince
}

// dropRetiredServices removes the findings about the missing endpoints of retired services.
func (s *statusBuilder) dropRetiredServices(in Input) {
	if len(in.Dismissed) == 0 {
		return
	}
	isObsolete := func(f client.Finding) bool {
		if !isAboutLostEndpoints(&f) {
			return false
		}
		svc, known := in.Snapshot.Find(f.Service)
		return known && isRetired(&svc, in.Dismissed)
	}
	s.Problems = slices.DeleteFunc(s.Problems, isObsolete)
	s.Notes = slices.DeleteFunc(s.Notes, isObsolete)
}
