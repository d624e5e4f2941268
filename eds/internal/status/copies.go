package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// firstPinGracePeriod is how long a first copy may wait for its automatic pin before that is a problem.
const firstPinGracePeriod = 15 * time.Second

// checkCopies reports the TCP services that need an operator's decision. No finding suggests a command that moves
// connections, because rollcall cannot know which copy has the data.
func (s *statusBuilder) checkCopies(in Input) {
	notes, awaitsDismissal := 0, false
	for _, svc := range in.Snapshot.Services {
		if svc.TCP == nil && svc.SingleCopy == nil {
			continue
		}
		copies := svc.RunningCopies()
		isUndeclared := svc.SingleCopy == nil && svc.Mode == override.Auto && isForwarded(in, svc) && in.Snapshot.MayBeDatabase(svc)
		switch {
		case svc.HasPinInDoubt(): // A database that does not register has no copies.
			s.addProblem(finding.KindCopies, copiesFinding(svc, copies, describeDoubt(svc, copies), adviseToChoose(svc)))
		case len(copies) == 0:
		case svc.AwaitsPin():
			s.checkMissingPin(in, svc, copies)
			awaitsDismissal = awaitsDismissal || svc.MayGetAutomaticPin()
		case svc.SingleCopy != nil:
			s.checkOtherCopies(in, svc, copies)
		case isUndeclared && svc.MayGetAutomaticPin():
			awaitsDismissal = true
		case isUndeclared && mayDeclareTCP(in, svc):
			s.askForProtocol(svc, copies, &notes)
		}
	}
	s.checkPinFreeze(in, awaitsDismissal)
}

func describeDoubt(svc *registry.Service, copies []*registry.Endpoint) string {
	running := ""
	if len(copies) > 0 {
		running = " (running: " + nameCopies(copies) + ")"
	}
	return fmt.Sprintf("no copy gets connections%s, because the pin to %s comes from a backup, and may have been moved since",
		running, sanitize.Clean(svc.SingleCopy.Pin.Name()))
}

func isForwarded(in Input, svc *registry.Service) bool {
	return slices.ContainsFunc(in.Envoys, func(e ledger.Envoy) bool { return slices.Contains(e.TCPServices, svc.Name) })
}

// mayDeclareTCP reports whether all EDS servers, and the agents of the service's containers, accept the TCP protocols.
func mayDeclareTCP(in Input, svc *registry.Service) bool {
	hasOldAgent := func(ep *registry.Endpoint) bool {
		m, known := in.Snapshot.Member(ep.ID)
		return known && m.Registered.Watched && m.LocalCheck == "" && !fleet.IsTCP(m.Protocol)
	}
	return !slices.ContainsFunc(in.Servers, observed.Server.RunsLastRelease) && !slices.ContainsFunc(svc.RunningCopies(), hasOldAgent)
}

// copiesFinding returns a finding about the given copies, which began when the last of them started.
func copiesFinding(svc *registry.Service, copies []*registry.Endpoint, symptom, advice string) client.Finding {
	since := svc.OutSince
	if len(copies) > 0 {
		since = slices.MaxFunc(copies, func(a, b *registry.Endpoint) int { return a.Started.Compare(b.Started) }).Started
	}
	runbook := " (see " + finding.Runbook(finding.KindCopies) + ")"
	if advice == "" {
		symptom += runbook
	} else {
		advice += runbook
	}
	return client.Finding{
		Service: svc.Name,
		Since:   since,
		Symptom: svc.Name + ": " + symptom,
		Advice:  advice,
		Command: "rollcall hosts " + shellQuote(svc.Name),
	}
}

func nameCopies(copies []*registry.Endpoint) string {
	var names []string
	for _, ep := range copies {
		names = append(names, sanitize.Clean(ep.CopyName()))
	}
	return joinFirst(maxListedPerKind, slices.Compact(names))
}

const adviceForPool = "if the copies are interchangeable, give the service the protocol tcp-pool"

// checkOtherCopies reports the running copies that the pin leaves out. While the pinned copy is down, the advice for a pool
// would hand them its connections.
func (s *statusBuilder) checkOtherCopies(in Input, svc *registry.Service, copies []*registry.Endpoint) {
	others := slices.DeleteFunc(copies, func(ep *registry.Endpoint) bool { return !svc.IsOutsidePin(ep) })
	if len(others) == 0 {
		return
	}
	pinned := sanitize.Clean(svc.SingleCopy.Pin.Name())
	symptom := fmt.Sprintf("the second copy %s gets no connections, because its data may differ from that of %s",
		nameCopies(others), pinned)
	advice := "stop it, or give it another service name"
	switch {
	case others[0].CopyName() == svc.SingleCopy.Pin.Name(): // This may be the pinned copy, on a machine with a new address.
		symptom = fmt.Sprintf("%s at %s gets no connections, because the copy of that name was pinned at %s, and two machines "+
			"may have the same name", pinned, others[0].Addr.Addr(), svc.SingleCopy.Pin.Addr.Addr())
		advice = ""
	case !isServing(svc):
		advice = joinClauses(advice, "bring "+pinned+" back into service")
	case mayDeclareTCP(in, svc):
		advice = joinClauses(advice, adviceForPool)
	}
	s.addProblem(finding.KindCopies, dismissible(finding.KindCopies, copiesFinding(svc, others, symptom, advice)))
}

// adviseToChoose says how to get a pin. The other copies must stop first, because any of them may have open connections.
func adviseToChoose(svc *registry.Service) string {
	return "stop every copy but the one that has the data, and then choose that one with `rollcall pin " +
		shellQuote(svc.Name) + " ENDPOINT`"
}

// isPinOverdue reports whether ep has been fit for an automatic pin for firstPinGracePeriod.
func isPinOverdue(ep *registry.Endpoint, now time.Time) bool {
	return ep.IsHealthy() && now.Sub(ep.Since) >= firstPinGracePeriod
}

// isAboutToBePinned reports whether a new service is out of service only until its first copy gets the automatic pin.
func isAboutToBePinned(in Input, svc *registry.Service) bool {
	if !svc.AwaitsPin() || !svc.MayGetAutomaticPin() || in.PinFreeze.IsActive() {
		return false
	}
	copies := svc.RunningCopies()
	return len(copies) == 1 && copies[0].IsHealthy() && !isPinOverdue(copies[0], in.Now)
}

// checkMissingPin reports why none of the running copies is pinned.
func (s *statusBuilder) checkMissingPin(in Input, svc *registry.Service, copies []*registry.Endpoint) {
	choose := adviseToChoose(svc)
	hasWaited := func(ep *registry.Endpoint) bool { return isPinOverdue(ep, in.Now) }
	var why, advice string
	switch {
	case svc.Mode != override.Auto:
		why, advice = "its manual list is not a pin to one copy", choose
	case !svc.MayGetAutomaticPin() && svc.TCP.Choice == override.CopyPinned:
		why = "its pin was removed"
		advice = joinClauses(choose, "if it is no longer a database, set its protocol with `rollcall set`")
	case !svc.MayGetAutomaticPin():
		why, advice = "it has had several copies", joinClauses(choose, adviceForPool)
	case in.PinFreeze.IsActive():
		why, advice = "a restore or a loss of data may have removed its pin", choose
	case slices.ContainsFunc(copies, hasWaited):
		why, advice = "its first copy is pinned only while all EDS servers respond", "if you cannot wait, "+choose
	default:
		return
	}
	symptom := fmt.Sprintf("no copy gets connections (running: %s), because %s", nameCopies(copies), why)
	s.addProblem(finding.KindCopies, copiesFinding(svc, copies, symptom, advice))
}

// askForProtocol reports a forwarded service that has no pin and will get none. That is only a note while it has one copy.
func (s *statusBuilder) askForProtocol(svc *registry.Service, copies []*registry.Endpoint, notes *int) {
	// Without the pin, the protocol tcp would leave no copy in service.
	const advice = "give it the protocol tcp-pool if its copies are interchangeable; otherwise pin the copy that has the data, " +
		"and then give it the protocol tcp"
	if len(copies) > 1 {
		symptom := "TCP connections are divided among " + nameCopies(copies) + ", which would split the data of a database"
		s.addProblem(finding.KindCopies, dismissible(finding.KindCopies, copiesFinding(svc, copies, symptom, advice)))
		return
	}
	*notes++
	symptom := "a second copy would get a share of its TCP connections"
	s.addNote(*notes, finding.KindCopies, copiesFinding(svc, copies, symptom, advice))
}

// checkPinFreeze gives operators something to dismiss if this server does not report the cause of the freeze itself. A fleet
// without a CA has no other report of a restore. That is a problem only while a service waits for the dismissal.
func (s *statusBuilder) checkPinFreeze(in Input, isAwaited bool) {
	kind, cause := finding.KindRestored, "an EDS server's data was restored from a backup"
	isReported := in.Restore != nil
	if in.PinFreeze.Cause == override.FrozenByDataLoss {
		kind, cause = finding.KindDataLost, "an EDS server has lost its data"
		isReported = !in.DataLostSince.IsZero()
	}
	if !in.PinFreeze.IsActive() || isReported {
		return
	}
	f := dismissible(kind, client.Finding{
		Symptom: cause + ", so no TCP service is pinned to its first copy",
		Advice:  "before you dismiss this, make sure that the running copy of each is the one that has the data",
		Since:   in.PinFreeze.Since,
		Command: "rollcall services",
	})
	switch {
	case isAwaited:
		s.addProblem(kind, f)
	case in.ListAll: // An operator can dismiss only a finding that is listed.
		s.addNote(alwaysListed, kind, f)
	}
}
