package upstream

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// maxClientSamples is how many client counts are kept for each EDS server.
const maxClientSamples = 8

// clientSample records how many clients an EDS server had at one time, according to a receipt (the server's report
// about this upstream's announcement).
//
// When a server crashes, its clients keep sending requests to this endpoint until they reconnect to another server and
// learn of the drain. The samples let a drain notice such clients. For example, if servers A and B had 3 and 2 Envoys
// when A crashed, and B confirms the drain for only 4, then one Envoy is still missing.
type clientSample struct {
	at time.Time
	fleet.Receipt
}

func countEnvoys(r fleet.Receipt) int { return r.Clients - r.Programs }

// countGRPCClients returns the number of proxyless gRPC applications, which a receipt calls Programs.
func countGRPCClients(r fleet.Receipt) int { return r.Programs }

// appendSample adds a sample to one server's samples, dropping the oldest if there are too many.
func appendSample(samples []clientSample, sample clientSample) []clientSample {
	if len(samples) == maxClientSamples {
		samples = slices.Delete(samples, 0, 1)
	}
	return append(samples, sample)
}

// serverSet classifies the EDS servers in the pool for a drain.
type serverSet struct {
	active []uuid.UUID
	lost   []lostServer // Servers that crashed during the drain or shortly before it.
	// By this time, Envoys with the keepalive settings of rollcall's bootstrap have left the lost servers.
	fastFailoverBy time.Time
	// By this time, other Envoys have left too. The drain stops waiting for any that are still missing.
	slowFailoverBy time.Time

	byAddress map[netip.AddrPort][]uuid.UUID // All servers, including dead ones, by gossip address.
}

// lostServer is an EDS server that crashed.
type lostServer struct {
	id     uuid.UUID
	gossip netip.AddrPort
	since  time.Time // When gossip detected the crash.
}

func classifyServers(members []*fleet.Member, began time.Time) (s serverSet) {
	s.byAddress = make(map[netip.AddrPort][]uuid.UUID)
	for _, m := range members {
		if m.Role != fleet.RoleEDS {
			continue
		}
		s.byAddress[m.Gossip] = append(s.byAddress[m.Gossip], m.ID)
		if isActiveServer(m) {
			s.active = append(s.active, m.ID)
			continue
		}
		if t := m.Since.Add(fastFailoverTime); t.After(s.fastFailoverBy) {
			s.fastFailoverBy = t
		}
		if t := m.Since.Add(slowFailoverTime); m.Liveness == fleet.Dead && t.After(began) {
			s.lost = append(s.lost, lostServer{id: m.ID, gossip: m.Gossip, since: m.Since})
			if t.After(s.slowFailoverBy) {
				s.slowFailoverBy = t
			}
		}
	}
	return s
}

// isActiveServer reports whether m is an EDS server that is alive and not about to leave.
func isActiveServer(m *fleet.Member) bool {
	return m.Role == fleet.RoleEDS && m.Liveness == fleet.Alive && m.Endpoint.Health != fleet.Draining
}

// missingClients returns how many fewer clients the active EDS servers have now than all servers had when one of the
// lost servers crashed. countClients selects the kind of client. It adds up only counts from the same point in time, so
// that a client that moved between servers is not counted twice.
func (l *receiptLedger) missingClients(s serverSet, countClients func(fleet.Receipt) int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	// Start from the largest total number of clients at the time of any crash.
	missing := 0
	for _, lost := range s.lost {
		// n counts the clients of every server that was running at that time, which includes this lost server and those
		// that crashed after it.
		crashedAt, n := l.estimateCrashTime(lost, s), 0
		for _, other := range s.lost {
			if !l.estimateCrashTime(other, s).Before(crashedAt) {
				n += countClients(l.sampleAt(other.id, crashedAt))
			}
		}
		for _, id := range s.active {
			n += countClients(l.sampleAt(id, crashedAt))
		}
		missing = max(missing, n)
	}
	for _, id := range s.active {
		// Subtract the clients for which an active server has confirmed the drain.
		if r := l.receipts[id]; r.State == fleet.ReceiptGone {
			missing -= countClients(r)
		}
	}
	return max(missing, 0)
}

// maxDetectionDelay returns how long gossip may take to detect a crash. With the WAN profile that takes five times as
// long: typically 20 s in a pool of 100 members, and 36 s in a pool of 10,000.
func maxDetectionDelay(profile gossip.Profile) time.Duration {
	if parsed, _ := gossip.ParseProfile(string(profile)); parsed == gossip.WAN { // The pool rejects an invalid name.
		return 50 * time.Second
	}
	return 10 * time.Second
}

// estimateCrashTime returns the latest time at which a lost server can have crashed. Gossip detects a crash only
// seconds later, and by then the server's clients may already have moved and would be counted twice. Two things show
// that the crash was earlier: the first sample from a server that had no clients before, and the first sample from a
// new server at the same address.
//
// A server sends ReceiptServing, and so provides a sample, only once it has a client of the service. For example, A has
// the only Envoy and crashes at 0 s, B sends its first sample at 2 s, and gossip reports the crash at 5 s. The result
// is a nanosecond before 2 s, so that B's sample is left out and the Envoy is counted once. The caller must hold mu.
func (l *receiptLedger) estimateCrashTime(lost lostServer, s serverSet) time.Time {
	lostSamples, crashedBy := l.samples[lost.id], lost.since
	for _, id := range s.active {
		otherSamples := l.samples[id]
		if len(lostSamples) == 0 || len(otherSamples) == 0 {
			continue
		}
		firstSampleAt := otherSamples[0].at
		isTooEarly := firstSampleAt.Before(lost.since.Add(-l.detectionDelay))
		startedTogether := firstSampleAt.Sub(lostSamples[0].at) < time.Second
		if isTooEarly || startedTogether {
			// Servers that already had clients report a new endpoint at about the same time, so this is no sign of a
			// failover.
			continue
		}
		if t := otherSamples[0].at.Add(-1); t.Before(crashedBy) {
			crashedBy = t
		}
	}
	// A later server at the same address can only have started after the crash.
	for _, id := range s.byAddress[lost.gossip] {
		otherSamples := l.samples[id]
		if id == lost.id || len(otherSamples) == 0 {
			continue
		}
		isPredecessor := len(lostSamples) > 0 && !otherSamples[0].at.After(lostSamples[0].at)
		if isPredecessor {
			continue
		}
		if t := otherSamples[0].at.Add(-1); t.Before(crashedBy) {
			crashedBy = t
		}
	}
	return crashedBy
}

// sampleAt returns the last ReceiptServing that a server sent at or before the given time, or the zero receipt if there
// is none.
func (l *receiptLedger) sampleAt(id uuid.UUID, then time.Time) (r fleet.Receipt) {
	for _, sample := range l.samples[id] {
		if !sample.at.After(then) {
			r = sample.Receipt
		}
	}
	return r
}

// lostGRPCClients returns the names of the gRPC applications that were connected to the lost servers.
func (l *receiptLedger) lostGRPCClients(s serverSet) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var names []string
	for _, lost := range s.lost {
		if r := l.sampleAt(lost.id, l.estimateCrashTime(lost, s)); r.Programs > 0 {
			names = append(names, r.Behind)
		}
	}
	return strings.Join(names, ", ")
}
