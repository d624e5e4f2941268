package upstream

import (
	"net/netip"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Status describes the state of a registration. Use it to find out why an endpoint gets no requests.
type Status struct {
	Service string
	Address netip.AddrPort // The endpoint's address.
	Gossip  netip.AddrPort
	Health  fleet.Health // The announced health.

	Encrypted bool // A gossip key is configured.
	Signed    bool // A service key is configured.
	Seeds     []string

	Joined     bool     // Another member has been reached.
	Members    int      // Number of live members, including this one.
	EDSServers int      // Number of active EDS servers among them.
	Refused    string   // Why an EDS server last rejected the endpoint (its address, its key or a limit), or "".
	Draining   []string // What the current drain is waiting for.
	Ready      bool     // An EDS server has confirmed that all of its clients received the endpoint.

	// Unlinked has the gossip addresses of the active EDS servers that have no TCP connection to Gossip. A server
	// connects within moments of admitting the endpoint, so an entry that persists suggests a firewall.
	Unlinked []netip.AddrPort

	// NoShare says why the service's traffic split gives the endpoint no requests. It is empty if the split does not keep
	// the endpoint out.
	NoShare string
	// Needed says which requests would fail without the endpoint, because it is the last of its group in the split. It is
	// empty if the split does not depend on the endpoint.
	Needed string
}

// Status returns the registration's current status.
func (r *Registration) Status() Status {
	m := r.Member()
	s := Status{
		Service:    m.Service,
		Address:    m.Endpoint.Addr,
		Gossip:     m.Gossip,
		Health:     m.Endpoint.Health,
		Encrypted:  len(r.opts.keys) > 0 || r.opts.trust.keyFile != "",
		Signed:     r.opts.trust.serviceKey != nil,
		Seeds:      r.opts.seeds,
		EDSServers: r.EDSServers(),
	}
	pool := r.pool.Load()
	for _, other := range pool.Members() {
		if isActiveServer(other) && !pool.HasLink(other.ID) {
			s.Unlinked = append(s.Unlinked, other.Gossip)
		}
		if other.Liveness == fleet.Alive {
			s.Members++
		}
	}
	notice := r.splitNotices.current(pool.Members())
	s.NoShare, s.Needed = notice.NoShare, notice.Needed
	if why := r.denialReason.Load(); why != nil {
		s.Refused = *why
	}
	if waits := r.drainWaitingFor.Load(); waits != nil && m.Endpoint.Health == fleet.Draining {
		s.Draining = *waits
	}
	s.Joined, s.Ready = isClosed(r.Joined()), isClosed(r.Ready())
	return s
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Problem explains why the endpoint is not in service, as far as this process can tell. It returns "" if it finds no
// problem. For more detail, query an EDS server with GET /why/SERVICE/ADDRESS.
func (s Status) Problem() string {
	switch {
	case s.Refused != "":
		return "an EDS server refuses the endpoint: " + s.Refused
	case !s.Joined && len(s.Seeds) == 0:
		return "it has no seed, so it is alone until another member joins it"
	case !s.Joined:
		return "no seed has answered: its address is wrong, TCP or UDP to it is blocked, " +
			"or it has a different gossip key or fleet name"
	case s.EDSServers == 0:
		return "the pool has no EDS server"
	case s.Health != fleet.Healthy:
		return "it announces that it is " + string(s.Health)
	case s.NoShare != "":
		return "the service's split keeps it out: " + s.NoShare
	default:
		return ""
	}
}
