package status

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// retirable marks a finding about a service without endpoints as one that `rollcall retire` dismisses. The command is
// suggested only after a normal shutdown, because after a crash it would hide an outage.
func retirable(svc *registry.Service, f client.Finding) client.Finding {
	f.Dismiss = client.Subject{Kind: string(finding.KindEmpty), Service: svc.Name}
	if svc.HasShutDown() {
		f.Then = "rollcall retire " + shellQuote(svc.Name)
	}
	return f
}

// restartAdvice ends the text of a problem about a stopped service. The command to retire it does not belong in
// Finding.Then, where it would look like the remedy for the outage that it hides.
func restartAdvice(service string) string {
	return "; start the service again, or if it is gone for good, run `rollcall retire " + shellQuote(service) + "`"
}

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
