package eds

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// endpoints simulates the serving and the gossip ports of a world, as probes reach them. A port is
// up or down together with its IP address.
type endpoints struct {
	mu             sync.Mutex
	ids            map[netip.Addr]string // The member ID at each address that answers. Other addresses refuse connections.
	unreachable    map[netip.Addr]bool
	proberIsolated bool // Whether all packets to the prober are dropped.
	conns          map[netip.Addr][]net.Conn
}

func newEndpoints() *endpoints {
	return &endpoints{ids: make(map[netip.Addr]string), unreachable: make(map[netip.Addr]bool), conns: make(map[netip.Addr][]net.Conn)}
}

// set changes which addresses answer, and closes the connections of the others.
func (e *endpoints) set(change func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change()
	for addr, conns := range e.conns {
		if e.ids[addr] == "" {
			for _, c := range conns {
				_ = c.Close()
			}
			delete(e.conns, addr)
		}
	}
}

func (e *endpoints) isUnreachable(addr netip.Addr) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.proberIsolated || e.unreachable[addr]
}

// dial connects to an address.
func (e *endpoints) dial(ctx context.Context, _, address string) (net.Conn, error) {
	addr := netip.MustParseAddrPort(address).Addr()
	if e.isUnreachable(addr) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	id := e.ids[addr]
	if id == "" {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	client, server := net.Pipe()
	e.conns[addr] = append(e.conns[addr], server)
	go e.serve(addr, id, server)
	return client, nil
}

// serve answers health checks until the connection closes. It sends nothing while addr is unreachable.
func (e *endpoints) serve(addr netip.Addr, id string, conn net.Conn) {
	defer conn.Close()
	r := bufio.NewReader(conn)
	for {
		if _, err := http.ReadRequest(r); err != nil {
			return
		}
		if e.isUnreachable(addr) {
			continue
		}
		if _, err := fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\n%s: %s\r\nContent-Length: 0\r\n\r\n", fleet.IDHeader, id); err != nil {
			return
		}
	}
}

// openEndpoint opens a simulated endpoint, and returns the member that announces it.
func (w *world) openEndpoint(at netip.AddrPort) fleet.Member {
	id := uuid.New()
	w.endpoints.set(func() { w.endpoints.ids[at.Addr()] = id.String() })
	return fleet.Member{
		ID: id, Role: fleet.RoleUpstream, Started: time.Now(), Version: fleet.FormatVersion, Service: service,
		Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(at.Addr(), 8080), Weight: 1, Health: fleet.Healthy},
		Probe:    fleet.Probe{Kind: fleet.ProbeHTTP, Path: fleet.DefaultHealthPath},
	}
}
