package upstream

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
)

// Service describes the service that an endpoint belongs to, and the endpoint's load balancing attributes. Only Name is
// required. It is the name by which clients request the service over EDS.
//
// The encoded fields and the endpoint's address must fit in [fleet.MaxMeta] bytes, with room to spare for later changes
// of state. [Check] tests this.
type Service struct {
	Name   string
	Weight uint32 // Load balancing weight, from 1 to 65535. Zero means 1.
	Region string
	Zone   string
	Canary bool
	Tags   map[string]string // Labels for subset load balancing.
}

// newMember builds and validates the first announcement for svc at the listener address ln.
func newMember(ln net.Addr, svc Service, opts options) (fleet.Member, error) {
	addr, err := endpointAddr(ln, opts.advertise)
	if err != nil {
		return fleet.Member{}, err
	}
	routes, err := parseRoutes(opts.routes)
	if err != nil {
		return fleet.Member{}, err
	}
	settings, err := parseSettings(opts.settings)
	if err != nil {
		return fleet.Member{}, err
	}
	id := opts.id
	if id == uuid.Nil {
		id = uuid.New()
	}
	m := fleet.Member{
		ID:      id,
		Role:    fleet.RoleUpstream,
		Version: fleet.FormatVersion,
		Started: now(),
		Service: svc.Name,
		Endpoint: fleet.Endpoint{
			Addr:     addr,
			Weight:   cmp.Or(svc.Weight, fleet.DefaultWeight),
			Locality: fleet.Locality{Region: svc.Region, Zone: svc.Zone},
			Canary:   svc.Canary,
			Tags:     maps.Clone(svc.Tags),
			Health:   opts.initialHealth(),
		},
		Probe:    opts.probe,
		Routes:   routes,
		Protocol: opts.protocol,
		Settings: settings,

		LocalCheck: opts.localCheck,
	}
	if opts.checkMember(m) != nil {
		m.LocalCheck = ""
	}
	return m, opts.checkMember(m)
}

// parseRoutes parses list and drops duplicates.
func parseRoutes(list []string) ([]fleet.Route, error) {
	var routes []fleet.Route
	for _, s := range list {
		r, err := fleet.ParseRoute(s)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(routes, r) {
			routes = append(routes, r)
		}
	}
	return routes, nil
}

// now returns the current time, truncated to the millisecond precision of the metadata.
func now() time.Time { return time.Now().UTC().Truncate(time.Millisecond) }

// endpointAddr returns the address that clients should use. That is advertisedAddr if it is set, with the listener's
// port if it has none, and otherwise the listener's address.
func endpointAddr(ln net.Addr, advertisedAddr netip.AddrPort) (netip.AddrPort, error) {
	bound, err := listenAddr(ln)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if advertisedAddr.IsValid() {
		return netip.AddrPortFrom(advertisedAddr.Addr().Unmap(), cmp.Or(advertisedAddr.Port(), bound.Port())), nil
	}
	if bound.Addr().IsUnspecified() {
		return netip.AddrPort{}, opterr.Errorf("listener on %s is on every interface: set %s to the address at "+
			"which clients reach it", bound, opterr.Name("WithAdvertise"))
	}
	return bound, nil
}

// defaultGossipAddr returns the default gossip bind address. That is the listener's IP address, which is certain to be
// local, or the endpoint's if the listener is on all interfaces.
func defaultGossipAddr(ln net.Addr, endpoint netip.AddrPort) (netip.AddrPort, error) {
	bound, err := listenAddr(ln)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if bound.Addr().IsUnspecified() {
		return netip.AddrPortFrom(endpoint.Addr(), 0), nil
	}
	return netip.AddrPortFrom(bound.Addr(), 0), nil
}

func listenAddr(ln net.Addr) (netip.AddrPort, error) {
	addr, err := netip.ParseAddrPort(ln.String())
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("listener on %s %s is not on an IP address and port", ln.Network(), ln)
	}
	return netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port()), nil
}
