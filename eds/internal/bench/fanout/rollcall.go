package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/aperture"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/debounce"
)

const memberID = "00000000-0000-4000-8000-000000000001"

func serviceName(service int) string { return fmt.Sprintf("s%d", service) }

// markText returns the text form of a mark, a number that identifies one change. The server puts it in a
// tag of a service's first endpoint, where the clients look for it to tell that the change has arrived.
func markText(n int) string { return fmt.Sprintf("%s%07d", markPrefix, n) }

// endpointAddr returns the address of endpoint i. Endpoint 0 sorts first.
func endpointAddr(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 100 + byte(i>>16), byte(i >> 8), byte(i)}), 8080)
}

// rollcallServer runs rollcall's xDS server.
type rollcallServer struct {
	*xds.Server
	clients     *ledger.Ledger
	zoned       bool // Endpoints are spread over zones.
	useAperture bool // Each client receives only 10% of the endpoints (its aperture).
	snapshot    *registry.Snapshot
	pushSeq     uint64 // Sequence number of the latest push. The server starts at 1.
}

// newRollcall returns a server that lets all REST pollers long-poll at once. The default limit is 500 per address, but
// unlike real Envoys, the simulated pollers share one address.
func newRollcall() *rollcallServer { return newRollcallWithOptions(xds.Options{MaxLongPolls: 1_000}) }

// newZoned returns a server whose endpoints are spread over zones by zoneOf.
func newZoned(scope zoneaware.Scope) *rollcallServer {
	r := newRollcallWithOptions(xds.Options{Near: scope})
	r.zoned = true
	return r
}

func newRollcallWithOptions(opts xds.Options) *rollcallServer {
	opts.Ledger = ledger.New(xds.DefaultMaxClients, xds.DefaultMaxNames)
	return &rollcallServer{Server: xds.New(opts), clients: opts.Ledger}
}

// zoneCount is the number of zones that endpoints and clients are spread over with newZoned.
const zoneCount = 3

func zoneOf(i int) string { return fmt.Sprint("zone-", i%zoneCount) }

func (r *rollcallServer) serve(ctx context.Context, lis net.Listener) error { return r.Serve(ctx, lis) }

// ServeHTTP serves REST discovery requests.
func (r *rollcallServer) ServeHTTP(w http.ResponseWriter, req *http.Request) { r.ServeRESTv3(w, req) }

func (r *rollcallServer) load(size dataSize) error {
	services := make([]*registry.Service, 0, size.Services)
	for i := range size.Services {
		s := &registry.Service{Name: serviceName(i)}
		if r.useAperture {
			s.Aperture = max(size.Endpoints/10, override.MinAperture)
		}
		for j := range size.Endpoints {
			endpoint := &registry.Endpoint{
				Addr:   endpointAddr(j),
				Weight: 1,
				Health: fleet.Healthy,
				ID:     uuid.MustParse(memberID),
				Source: registry.Gossip,
				State:  registry.StateHealthy,
				Served: true,
			}
			if r.zoned {
				endpoint.Locality.Zone = zoneOf(j)
			}
			s.Endpoints = append(s.Endpoints, endpoint)
		}
		s.Endpoints[0].Tags = map[string]string{"mark": markText(0)}
		services = append(services, s)
	}
	r.snapshot = snapshotWithRoutes(services, nil)
	r.pushSeq = 2 // The server starts at 1, and this update is the next push.
	r.Update(r.snapshot)
	return nil
}

// change sets a new mark on a service. It publishes a new snapshot, which shares all unchanged data with the previous
// one, and returns the time just before it did.
func (r *rollcallServer) change(service, mark int) (time.Time, error) {
	r.snapshot = r.snapshotWithMark(service, mark)
	r.pushSeq++
	at := time.Now()
	r.Update(r.snapshot)
	return at, nil
}

func (r *rollcallServer) snapshotWithMark(service, mark int) *registry.Snapshot {
	snap := *r.snapshot
	snap.Services = slices.Clone(snap.Services)
	i := slices.IndexFunc(snap.Services, func(s *registry.Service) bool { return s.Name == serviceName(service) })
	endpoints := slices.Clone(snap.Services[i].Endpoints)
	endpoints[0] = new(*endpoints[0])
	endpoints[0].Tags = map[string]string{"mark": markText(mark)}
	snap.Services[i] = new(*snap.Services[i])
	snap.Services[i].Endpoints = endpoints
	return &snap
}

// addEndpoint adds an endpoint to the only service, and returns the time just before it published the change.
func (r *rollcallServer) addEndpoint() (time.Time, error) {
	snap := *r.snapshot
	snap.Services = slices.Clone(snap.Services)
	endpoints := snap.Services[0].Endpoints
	next := *endpoints[1]
	next.Addr = endpoints[len(endpoints)-1].Addr
	// Take the next unused address. With an aperture, skip addresses that the measured Envoy would not receive.
	for first := true; first || (r.useAperture && !isInEnvoysAperture(*snap.Services[0], next.Addr)); first = false {
		next.Addr = netip.AddrPortFrom(next.Addr.Addr().Next(), next.Addr.Port())
	}
	snap.Services[0] = new(*snap.Services[0])
	snap.Services[0].Endpoints = append(slices.Clone(endpoints), &next)
	r.snapshot = &snap
	r.pushSeq++
	at := time.Now()
	r.Update(r.snapshot)
	return at, nil
}

// isInEnvoysAperture reports whether a new endpoint would be in the subset of s that the real Envoy receives.
func isInEnvoysAperture(s registry.Service, newAddr netip.AddrPort) bool {
	var list []aperture.Endpoint
	for _, e := range s.Endpoints {
		list = append(list, aperture.Endpoint{Addr: e.Addr})
	}
	client := aperture.ClientOf(envoy.DefaultNodeID, netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	return slices.Contains(aperture.NewLayout(append(list, aperture.Endpoint{Addr: newAddr}), s.Aperture).Part(client),
		int32(len(list)))
}

// burst makes the given number of changes, 100 µs apart, and debounces them as the registry's goroutine does: the first
// is published immediately, and those that follow closely are coalesced.
func (r *rollcallServer) burst(service, mark, times int) time.Time {
	var debouncer debounce.Debouncer
	var at time.Time
	start := time.Now()
	for i := range times {
		time.Sleep(time.Until(start.Add(time.Duration(i) * 100 * time.Microsecond)))
		at = time.Now()
		r.snapshot = r.snapshotWithMark(service, mark+i)
		wait := debouncer.Wait(time.Now(), false)
		// No later change would publish the last one, so wait for the debounce delay here.
		if i == times-1 {
			time.Sleep(wait)
			wait = 0
		}
		if wait == 0 {
			r.pushSeq++
			r.Update(r.snapshot)
			debouncer.Flushed(time.Now())
		}
	}
	return at
}

// waitForAcks waits until the given number of clients have acknowledged the latest change, and returns the time at
// which it saw that.
func (r *rollcallServer) waitForAcks(clients int) (time.Time, error) {
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(200 * time.Microsecond) {
		if at := time.Now(); r.allAcked(clients) {
			return at, nil
		}
	}
	return time.Time{}, errors.New("not every client has acknowledged")
}

func (r *rollcallServer) allAcked(clients int) bool {
	// Do this cheap check first, because listing a thousand clients takes a millisecond.
	if r.clients.AckedByAll([]string{serviceName(0)})[serviceName(0)] < r.pushSeq {
		return false
	}
	list := r.clients.Clients()
	for _, c := range list {
		if len(c.Services) == 0 {
			return false
		}
		for _, s := range c.Services {
			if s.AckedSeq < r.pushSeq {
				return false
			}
		}
	}
	return len(list) == clients
}
