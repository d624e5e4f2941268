package status

import (
	"cmp"
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkSelfRegisteredContainers reports the containers whose labels have no effect, because another registration has their
// address. That is a problem if it leaves a service open to outside callers against the labels, and otherwise a note.
func (s *statusBuilder) checkSelfRegisteredContainers(in Input) {
	containers := findOutrankedContainers(in.Snapshot)
	for _, a := range in.Agents {
		containers = append(containers, a.SelfRegistered...)
	}
	notes := 0
	for _, c := range containers {
		service := sanitize.Clean(c.Application.Service)
		machine := machineNameOf(c.Labels)
		// The agent omits the tag if the labels have used up all tags.
		name := sanitize.Clean(cmp.Or(c.Labels.Endpoint.Tags[agentproto.TagContainer], c.Labels.Endpoint.Addr.String()))
		f := client.Finding{Service: service, Name: machine + "/" + name, Advice: "register it in only one way"}
		cause := fmt.Sprintf("container %s on machine %s: %s", name, machine, describeIgnoredLabels(c))
		svc, _ := in.Snapshot.Find(c.Application.Service)
		if c.Labels.Settings.IsInternal() && !svc.IsInternal() && !isGossipMember(c.Application) {
			f.Symptom = fmt.Sprintf("%s is not internal, despite the label rollcall.internal of %s", service, cause)
			s.addProblem(finding.KindExposed, f)
			continue
		}
		hasOperatorDecided := svc.Settings != nil && svc.Settings.ForwardAuth != ""
		lacksLogin := c.Labels.Settings.RequiresLogin() && !svc.RequiresLogin() && !hasOperatorDecided
		if lacksLogin && !isGossipMember(c.Application) {
			f.Symptom = fmt.Sprintf("%s has no login, despite the label rollcall.forward-auth of %s", service, cause)
			s.addProblem(finding.KindUnprotected, f)
			continue
		}
		notes++
		if notes <= maxListedContainers {
			f.Symptom = service + ": " + cause
			s.addNote(alwaysListed, finding.KindLabel, f)
		}
	}
}

// describeIgnoredLabels says which labels have no effect, and why. Alongside a gossip member, the agent's registration is
// accepted, so its routes, "internal" and a required login still apply.
func describeIgnoredLabels(c observed.SelfRegisteredContainer) string {
	isMember := isGossipMember(c.Application)
	labels, registrar := "its labels", "its application has registered itself"
	if isMember {
		labels = "its labels other than rollcall.route, rollcall.internal and rollcall.forward-auth"
	}
	if isMember && c.Application.Probe.OnBehalf {
		registrar = "rollcall run or rollcall register has registered its application"
	}
	return fmt.Sprintf("%s have no effect, because %s at %s", labels, registrar, c.Application.Endpoint.Addr)
}

func isGossipMember(m *fleet.Member) bool { return m.Registered.By == "" }

// findOutrankedContainers returns the running containers whose address belongs to a gossip member of the same service.
func findOutrankedContainers(snap *registry.Snapshot) (found []observed.SelfRegisteredContainer) {
	for _, m := range snap.Members {
		if !m.Registered.Watched || registry.HasEnded(m) || m.Endpoint.Health == fleet.Draining {
			continue
		}
		if owner := memberThatOwns(snap, m); owner != nil && owner.ID != m.ID {
			found = append(found, observed.SelfRegisteredContainer{Labels: m, Application: owner})
		}
	}
	return found
}

// memberThatOwns returns the member with the first claim to the address of m within its service, or nil if there is none.
func memberThatOwns(snap *registry.Snapshot, m *fleet.Member) *fleet.Member {
	svc, _ := snap.Find(m.Service)
	for _, ep := range svc.EndpointsAt(m.Endpoint.Addr) {
		if owner, isMember := snap.Member(ep.ID); isMember {
			return owner
		}
	}
	return nil
}
