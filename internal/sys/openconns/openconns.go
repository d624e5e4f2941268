// Package openconns finds the open TCP connections to a draining endpoint by reading /proc. A drain uses it to wait for
// requests in flight that no load report shows.
//
// The kernel does not yet list a new connection whose first packet was lost or overtaken, so a drain can cut off its
// request.
package openconns

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

// PollInterval is the shortest time between two checks during a drain.
const PollInterval = 10 * time.Millisecond

// Connections tracks the connections to an endpoint that clients have already removed. Clients close idle connections
// immediately and the others after their last request, so an open connection indicates a request in flight.
type Connections struct {
	endpoint netip.AddrPort
	// Returns the remote addresses of the endpoint's connections.
	list     func(netip.AddrPort) ([]netip.AddrPort, error)
	clients  []Clients               // The clients passed to the last Poll.
	open     map[netip.AddrPort]bool // The connections still open, by remote address.
	reads    int
	nextRead time.Time // The earliest time to read the kernel's list again.

	closeDeadline time.Time // When IsClosing gives up. Zero until its first call.
	hasClosed     bool      // IsClosing has found no connection.
}

// Clients describes the clients of one EDS server that may have requests in flight.
type Clients struct {
	Server netip.Addr `json:"server"` // The EDS server's gossip address.
	// The addresses from which the clients connect to that server.
	Machines fleet.Machines `json:"machines"`
}

// mayInclude reports whether a connection from the remote address to the local address may belong to one of these
// clients. A client that reaches the EDS server over loopback runs on that server's machine. A client that reaches the
// EDS server from the local address runs on this machine, and may connect over loopback.
func (c Clients) mayInclude(remote, local netip.Addr) bool {
	loopback := netip.IPv6Loopback()
	isOnServerMachine := fleet.Party(remote) == fleet.Party(c.Server) && c.Machines.Has(loopback)
	isOnThisMachine := remote.IsLoopback() && c.Machines.Has(local)
	return c.Machines.Has(remote) || isOnServerMachine || isOnThisMachine
}

// New returns a tracker for an endpoint on this machine.
func New(endpoint netip.AddrPort) *Connections {
	return &Connections{endpoint: endpoint, list: func(endpoint netip.AddrPort) ([]netip.AddrPort, error) {
		return listConnections("self", endpoint)
	}}
}

// NewWithList returns a tracker that gets the remote addresses of the endpoint's connections from list instead of the
// kernel.
func NewWithList(endpoint netip.AddrPort, list func(netip.AddrPort) ([]netip.AddrPort, error)) *Connections {
	return &Connections{endpoint: endpoint, list: list}
}

// NewForPublishedPort returns a tracker for a container's published port. The pid is the container's first process as
// seen from this machine, and containerAddr is the address on which the container listens. Some connections end at the
// container engine's proxy. The kernel forwards the others, and lists them only in the container's network namespace.
func NewForPublishedPort(endpoint netip.AddrPort, pid int, containerAddr netip.AddrPort) *Connections {
	return &Connections{endpoint: endpoint, list: func(netip.AddrPort) ([]netip.AddrPort, error) {
		onHost, hostErr := listConnections("self", endpoint)
		inContainer, err := listConnections(strconv.Itoa(pid), containerAddr)
		return append(onHost, rewriteLocalSources(inContainer, endpoint.Addr())...), errors.Join(hostErr, err)
	}}
}

// rewriteLocalSources replaces the source address of connections from this machine with newSource, because a container
// sees them as coming from its gateway.
func rewriteLocalSources(list []netip.AddrPort, newSource netip.Addr) []netip.AddrPort {
	all, _ := net.InterfaceAddrs()
	isLocal := make(map[netip.Addr]bool, len(all))
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			isLocal[p.Addr()] = true
		}
	}
	for i, c := range list {
		if isLocal[c.Addr()] {
			list[i] = netip.AddrPortFrom(newSource, c.Port())
		}
	}
	return list
}

// read returns the remote addresses of the endpoint's connections, or nothing if the kernel's list is unavailable. A read
// can be slow with 100,000 connections, so it moves nextRead by a linear backoff.
func (tracker *Connections) read(now time.Time) []netip.AddrPort {
	began := time.Now()
	list, _ := tracker.list(tracker.endpoint)
	tracker.reads++
	tracker.nextRead = now.Add(time.Duration(tracker.reads) * time.Since(began))
	return list
}

// Poll returns the remote addresses of the connections that the given clients may still have, in order. It ignores
// connections opened after the first poll, because clients that have removed the endpoint open no new ones. If the
// kernel's list is unavailable, it returns nothing.
func (tracker *Connections) Poll(clients []Clients, now time.Time) []netip.AddrPort {
	if len(clients) == 0 {
		return nil
	}
	// A different list of clients starts over, because the connections of added clients have not been recorded.
	isFirstPoll := !slices.Equal(tracker.clients, clients)
	if isFirstPoll || !now.Before(tracker.nextRead) {
		open := make(map[netip.AddrPort]bool)
		for _, c := range tracker.read(now) {
			if (isFirstPoll || tracker.open[c]) && slices.ContainsFunc(clients, func(f Clients) bool {
				return f.mayInclude(c.Addr(), tracker.endpoint.Addr())
			}) {
				open[c] = true
			}
		}
		tracker.clients, tracker.open = clients, open
	}
	return slices.SortedFunc(maps.Keys(tracker.open), netip.AddrPort.Compare)
}

// IsClosing is the last step of a drain, and reports whether to keep waiting for the endpoint's connections to close. It
// returns false once there is none, or draintime.CloseTimeout after its first call. Unlike Poll, it includes new
// connections, which a worker thread that lags may open.
func (tracker *Connections) IsClosing(now time.Time) bool {
	isFirstCall := tracker.closeDeadline.IsZero()
	if isFirstCall {
		tracker.closeDeadline = now.Add(draintime.CloseTimeout)
		tracker.reads = 0 // A long wait in Poll must not leave this step with a single read.
	}
	if tracker.hasClosed || !now.Before(tracker.closeDeadline) {
		return false
	}
	if isFirstCall || !now.Before(tracker.nextRead) {
		tracker.hasClosed = len(tracker.read(now)) == 0
	}
	return !tracker.hasClosed
}

// IsIdle reports whether the endpoint has no connection from anyone. It also returns true if the kernel's list is
// unavailable.
func (tracker *Connections) IsIdle() bool {
	list, _ := tracker.list(tracker.endpoint)
	return len(list) == 0
}

// maxListedConnections limits the addresses in a message.
const maxListedConnections = 3

// WaitReasons describes the connections of Poll, which a drain is still waiting for.
func (tracker *Connections) WaitReasons(clients []Clients) []string {
	open := tracker.Poll(clients, time.Now())
	if len(open) == 0 {
		return nil
	}
	var addrs []string
	for _, addr := range open[:min(len(open), maxListedConnections)] {
		addrs = append(addrs, addr.String())
	}
	listed := strings.Join(addrs, ", ")
	if len(open) > len(addrs) {
		listed += " and others"
	}
	return []string{"requests may be in flight on connections from " + listed +
		", which no load report accounts for and which may belong to another program"}
}

// Socket states in /proc/net/tcp, from the kernel's net/tcp_states.h.
const (
	tcpEstablished = "01"
	tcpSynReceived = "03"
	tcpListen      = "0A"
)

// listConnections returns the remote addresses of the connections to an endpoint in the network namespace of a process.
func listConnections(process string, endpoint netip.AddrPort) ([]netip.AddrPort, error) {
	var all []socket
	for _, name := range []string{"tcp", "tcp6"} {
		file := "/proc/" + process + "/net/" + name
		f, err := os.Open(file)
		if err != nil { // The system is not Linux, or has no IPv6.
			continue
		}
		some, err := socketsOf(f, endpoint.Port())
		_ = f.Close()
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		all = append(all, some...)
	}
	return remotesOf(all, endpoint), nil
}

// remotesOf returns the remote address of each connection to an endpoint, given all sockets with the endpoint's port.
func remotesOf(all []socket, endpoint netip.AddrPort) (list []netip.AddrPort) {
	// If the application listens only on the endpoint's address, another application may use the same port on a
	// different address.
	boundToAddr := slices.ContainsFunc(all, func(s socket) bool {
		return s.state == tcpListen && s.local == endpoint.Addr().Unmap()
	})
	for _, s := range all {
		// A client sends the request for which it began a handshake, even if it removes the endpoint meanwhile.
		isOpen := s.state == tcpEstablished || s.state == tcpSynReceived
		if isOpen && (!boundToAddr || s.local == endpoint.Addr().Unmap()) {
			list = append(list, s.remote)
		}
	}
	// The kernel's list is not a snapshot. It repeats a line if another socket is added between two reads.
	slices.SortFunc(list, netip.AddrPort.Compare)
	return slices.Compact(list)
}

// socket is one line of /proc/net/tcp.
type socket struct {
	local  netip.Addr
	remote netip.AddrPort
	state  string
}

// socketsOf parses only the sockets with the given local port. A busy machine has tens of thousands of others, most of
// them closed.
func socketsOf(r io.Reader, port uint16) (list []socket, err error) {
	suffix := fmt.Sprintf(":%04X", port)
	portText := []byte(suffix + " ")
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 64<<10), 64<<10) // The kernel generates as much per read as the buffer can take.
	for lines.Scan() {
		if !bytes.Contains(lines.Bytes(), portText) {
			continue
		}
		f := strings.Fields(lines.Text())
		if len(f) < 4 || !strings.HasSuffix(f[1], suffix) {
			continue
		}
		local, err := parseKernelAddr(f[1])
		if err != nil {
			return nil, err
		}
		remote, err := parseKernelAddr(f[2])
		if err != nil {
			return nil, err
		}
		list = append(list, socket{local.Addr(), remote, f[3]})
	}
	return list, lines.Err()
}

// parseKernelAddr parses an address from /proc/net/tcp: hexadecimal 32-bit words in native byte order, a colon, and the
// port.
func parseKernelAddr(s string) (netip.AddrPort, error) {
	ip, port, _ := strings.Cut(s, ":")
	words, err := hex.DecodeString(ip)
	if err != nil || len(words)%4 != 0 {
		return netip.AddrPort{}, fmt.Errorf("%q is not a socket address", s)
	}
	for i := 0; i < len(words); i += 4 {
		binary.NativeEndian.PutUint32(words[i:], binary.BigEndian.Uint32(words[i:]))
	}
	addr, _ := netip.AddrFromSlice(words)
	number, err := hex.DecodeString(port)
	if err != nil || len(number) != 2 || !addr.IsValid() {
		return netip.AddrPort{}, fmt.Errorf("%q is not a socket address", s)
	}
	return netip.AddrPortFrom(addr.Unmap(), binary.BigEndian.Uint16(number)), nil
}
