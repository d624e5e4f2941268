package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// subscriberCount counts the clients that subscribe to a service, and how many of them request it by name. The others
// have a wildcard subscription to all services.
type subscriberCount struct{ total, byName int }

// countSubscribers returns the number of subscribed clients for each service name.
func countSubscribers(envoys []ledger.Envoy) map[string]subscriberCount {
	counts := make(map[string]subscriberCount)
	for _, e := range envoys {
		for _, name := range e.TCPServices { // The listener remains after the service's cluster is gone.
			n := counts[name]
			n.total++
			n.byName++
			counts[name] = n
		}
		for _, s := range e.Services {
			if slices.Contains(e.TCPServices, s.Name) {
				continue
			}
			n := counts[s.Name]
			n.total++
			if !e.All {
				n.byName++
			}
			counts[s.Name] = n
		}
	}
	return counts
}

// addPlaceholderHolders counts the dynamic Envoys as subscribers of the services that have no known endpoint, but that an
// operator's route leads to or that have failed. Those Envoys have a placeholder cluster, and so do not subscribe.
func addPlaceholderHolders(counts map[string]subscriberCount, in Input) {
	dynamic := 0
	for _, e := range in.Envoys {
		if e.All {
			dynamic++
		}
	}
	add := func(name string) {
		if dynamic > 0 && counts[name].total == 0 {
			counts[name] = subscriberCount{total: dynamic}
		}
	}
	for _, o := range in.Overrides {
		for _, to := range o.To {
			if svc, known := in.Snapshot.Find(to.Service); !known || svc.HasNoRecords {
				add(to.Service)
			}
		}
	}
	for name, e := range in.EmptyServices {
		if svc, _ := in.Snapshot.Find(name); svc.HasNoRecords && e.HasFailed {
			add(name)
		}
	}
}

// checkClients reports clients that rejected (NACKed) an update, and clients that are slow to acknowledge one, longest
// wait first. A client from which updates are withheld is behind too, but gets only a note, because that ends by itself.
func (s *statusBuilder) checkClients(in Input) {
	s.Clients.Connected = len(in.Envoys)
	var behind []laggingClient
	withheld := 0
	for _, e := range in.Envoys {
		switch since := e.BehindSince(); {
		case e.Refusing:
			s.Clients.Refusing++
			s.addProblem(finding.KindClientNACK, client.Finding{
				Name: clientName(e),
				Symptom: fmt.Sprintf("%s rejected an update and is still using its previous configuration: %s",
					describeClient(e), sanitize.Clean(e.NACK.Detail)),
				Command: "rollcall clients",
				Since:   e.NACK.At,
			})
		case !since.IsZero() && in.Now.Sub(since) > ackTimeoutOf(e):
			because := cmp.Or(s.causes.keyForMachineAt(e.Peer), s.causes.keyForRegion(e.Locality.Region))
			behind = append(behind, laggingClient{clientName(e), describeClient(e), because, since})
		case e.RoutesWithheld != "" && !in.DataLostSince.IsZero(): // checkDataLoss explains it, with other advice.
			withheld++
		case e.Withheld || e.RoutesWithheld != "":
			withheld++
			s.addNote(withheld, finding.KindClientBehind, describeWithholding(e))
		}
	}
	s.Clients.Behind = len(behind) + withheld
	slices.SortFunc(behind, func(a, b laggingClient) int { return a.since.Compare(b.since) })
	for _, l := range behind {
		s.addProblem(finding.KindClientBehind, client.Finding{
			Name:    l.name,
			Because: l.because,
			Symptom: fmt.Sprintf("%s has not acknowledged an update for %s", l.description, roundDuration(in.Now.Sub(l.since))),
			Command: "rollcall clients",
			Since:   l.since,
		})
	}
}

func describeWithholding(e ledger.Envoy) client.Finding {
	f := client.Finding{Name: clientName(e)}
	if e.RoutesWithheld != "" {
		f.Symptom = describeClient(e) + " waits for its EDS server, which says: " + e.RoutesWithheld
		f.Advice = "until then, new routes may not apply and a service with a new login may respond with 503, " +
			"so start what is missing, or wait"
		return f
	}
	f.Symptom = describeClient(e) + " may have more endpoints than its EDS server has found since it started, " +
		"so the server withholds updates for now"
	return f
}

// defaultPollGap is the longest time between two polls with the default refresh delay, to which Envoy adds jitter.
const defaultPollGap = 2 * time.Second

// ackTimeoutOf returns how long a client may take to acknowledge an update. A REST client does so in its next poll.
func ackTimeoutOf(e ledger.Envoy) time.Duration {
	if ledger.IsREST(e.Transport) {
		return ackTimeout + max(e.PollInterval, defaultPollGap)
	}
	return ackTimeout
}

// checkDeniedClients reports clients that subscribe to services that they are not allowed to read.
func (s *statusBuilder) checkDeniedClients(envoys []ledger.Envoy) {
	for _, e := range envoys {
		names := make(map[string][]string) // Service names by the reason for the denial.
		for _, p := range e.Services {
			if p.Denied != "" {
				names[p.Denied] = append(names[p.Denied], p.Name)
			}
		}
		var parts []string
		for _, why := range slices.Sorted(maps.Keys(names)) {
			parts = append(parts, fmt.Sprintf("no endpoints of %s: %s",
				sanitize.Clean(strings.Join(sanitize.ShortList(names[why]), ", ")), why))
		}
		if len(parts) > 0 {
			s.addProblem(finding.KindClientDenied, client.Finding{
				Name:    clientName(e),
				Symptom: describeClient(e) + " receives " + strings.Join(parts, "; "),
				Command: "rollcall clients",
			})
		}
	}
}

// checkListeners reports the Envoys that ask for listeners and get none. It is only a note, because such an Envoy may
// have listeners in its bootstrap.
func (s *statusBuilder) checkListeners(envoys []ledger.Envoy) {
	found := 0
	for _, e := range envoys {
		if !e.NamesNoListener {
			continue
		}
		found++
		s.addNote(found, finding.KindNoListener, client.Finding{
			Name: clientName(e),
			Symptom: describeClient(e) + " asks for listeners but receives none: " +
				"set rollcall.listen in its node metadata to a list of IP:PORT, or remove its lds_config",
		})
	}
}

// laggingClient is a client that has not acknowledged an update in time.
type laggingClient struct {
	name, description, because string
	since                      time.Time
}

// describeClient returns the subject of a finding's text, such as "Envoy calls on web-1".
func describeClient(e ledger.Envoy) string {
	if e.Node == "" {
		return clientName(e)
	}
	return "Envoy " + ledger.ShortLabel(ledger.Label(sanitize.Name(e.Node), e.Host))
}

// clientName returns the name of a client's findings. It is also an alert label, on which users' silences depend.
func clientName(e ledger.Envoy) string {
	if e.Node == "" {
		return "the Envoy at " + e.Peer
	}
	if e.Node == calls.NodeID { // Findings with the same name are merged, and users cannot choose this ID.
		return "Envoy " + ledger.Label(e.Node, e.Host)
	}
	return "Envoy " + sanitize.Name(e.Node)
}
