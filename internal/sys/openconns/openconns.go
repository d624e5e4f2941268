// Package openconns finds the connections to an endpoint that leaves on which requests may be in flight that no client reports.
package openconns

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Every is how often a drain looks for connections at most.
const Every = 10 * time.Millisecond

// Connections are those to an endpoint. Clients have removed it by then: they close a connection once its last
// request has ended, and those that are idle at once.
type Connections struct {
	of    netip.AddrPort                                 // the endpoint
	list  func(netip.AddrPort) ([]netip.AddrPort, error) // connections
	from  []Clients                                      // who said so last
	open  map[netip.AddrPort]bool                        // by the address of the client
	looks int
	again time.Time // not before this
}

// Clients are those of an EDS server that may have requests in flight.
type Clients struct {
	Server   netip.Addr     `json:"server"` // where it gossips
	Machines fleet.Machines `json:"machines"`
}

// has reports whether a connection from an address to one of own may be of such a client. One that reaches the EDS
// server over its loopback interface is on that server's machine, and one that reaches it from own is here.
func (u Clients) has(from, own netip.Addr) bool {
	loopback := netip.IPv6Loopback()
	return u.Machines.Has(from) || fleet.Party(from) == fleet.Party(u.Server) && u.Machines.Has(loopback) || from.IsLoopback() && u.Machines.Has(own)
}

// New returns the connections to an endpoint of this machine.
func New(of netip.AddrPort) *Connections {
	return &Connections{of: of, list: func(of netip.AddrPort) ([]netip.AddrPort, error) { return connections("self", of) }}
}

// Published returns the connections to an endpoint of this machine behind which a container is, whose first process has a number
// here, and which serves at an address of its own. Some end at a proxy of the container engine; the kernel passes on the others,
// and lists them in the container's network alone.
func Published(of netip.AddrPort, process int, inner netip.AddrPort) *Connections {
	return &Connections{of: of, list: func(netip.AddrPort) ([]netip.AddrPort, error) {
		here, failed := connections("self", of)
		there, err := connections(strconv.Itoa(process), inner)
		return append(here, seenFromOutside(there, of.Addr())...), errors.Join(failed, err)
	}}
}

// seenFromOutside gives connections that come from this machine its address own: a container sees that of its gateway.
func seenFromOutside(list []netip.AddrPort, own netip.Addr) []netip.AddrPort {
	all, _ := net.InterfaceAddrs()
	here := make(map[netip.Addr]bool, len(all))
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			here[p.Addr()] = true
		}
	}
	for i, c := range list {
		if here[c.Addr()] {
			list[i] = netip.AddrPortFrom(own, c.Port())
		}
	}
	return list
}

// Look returns from which addresses there still are some. New ones are not of clients that removed the endpoint. If
// this machine does not know the endpoint's connections, there are none.
func (u *Connections) Look(from []Clients, now time.Time) (addrs []string) {
	if len(from) == 0 {
		return nil
	}
	first := !slices.Equal(u.from, from)
	if first || !now.Before(u.again) {
		began := time.Now()
		list, _ := u.list(u.of)
		open := make(map[netip.AddrPort]bool)
		for _, c := range list {
			if (first || u.open[c]) && slices.ContainsFunc(from, func(f Clients) bool { return f.has(c.Addr(), u.of.Addr()) }) {
				open[c] = true
			}
		}
		u.from, u.open = from, open
		u.looks++ // a look may take long, among 100,000 connections: so there are ever fewer
		u.again = now.Add(time.Duration(u.looks) * time.Since(began))
	}
	for c := range u.open {
		addrs = append(addrs, c.Addr().String())
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// Waits says what a drain waits for.
func (u *Connections) Waits(from []Clients) []string {
	addrs := u.Look(from, time.Now())
	if len(addrs) == 0 {
		return nil
	}
	return []string{"requests may be in flight on connections from " + strings.Join(addrs, ", ")}
}

// The states of sockets in the kernel's lists, from its net/tcp_states.h.
const (
	tcpEstablished = "01"
	tcpListen      = "0A"
)

// connections returns the remote addresses of the connections to an endpoint that the kernel lists for a process, in whose
// network it is.
func connections(process string, to netip.AddrPort) (list []netip.AddrPort, err error) {
	var all []socket
	for _, name := range []string{"tcp", "tcp6"} {
		file := "/proc/" + process + "/net/" + name
		f, err := os.Open(file)
		if err != nil { // another system, or no IPv6
			continue
		}
		some, err := socketsOf(f, to.Port())
		_ = f.Close()
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		all = append(all, some...)
	}
	// Where a program listens at the endpoint's address alone, another one may have the port at another.
	alone := slices.ContainsFunc(all, func(s socket) bool { return s.state == tcpListen && s.local == to.Addr().Unmap() })
	for _, s := range all {
		if s.state == tcpEstablished && (!alone || s.local == to.Addr().Unmap()) {
			list = append(list, s.remote)
		}
	}
	return list, nil
}

// socket is a line of the kernel's list.
type socket struct {
	local  netip.Addr
	remote netip.AddrPort
	state  string
}

// socketsOf reads those of a port. A busy machine has tens of thousands of others, most of them closed.
func socketsOf(r io.Reader, port uint16) (list []socket, err error) {
	suffix := fmt.Sprintf(":%04X", port)
	named := []byte(suffix + " ")
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 64<<10), 64<<10) // the kernel makes as much at a time as is read
	for lines.Scan() {
		if !bytes.Contains(lines.Bytes(), named) {
			continue
		}
		f := strings.Fields(lines.Text())
		if len(f) < 4 || !strings.HasSuffix(f[1], suffix) {
			continue
		}
		local, err := kernelAddr(f[1])
		if err != nil {
			return nil, err
		}
		remote, err := kernelAddr(f[2])
		if err != nil {
			return nil, err
		}
		list = append(list, socket{local.Addr(), remote, f[3]})
	}
	return list, lines.Err()
}

// kernelAddr reads an address as the kernel writes it: words of four bytes, each as a number of this
// machine in hexadecimal, and the port.
func kernelAddr(s string) (netip.AddrPort, error) {
	ip, port, _ := strings.Cut(s, ":")
	words, err := hex.DecodeString(ip)
	if err != nil || len(words)%4 != 0 {
		return netip.AddrPort{}, fmt.Errorf("%q is no address", s)
	}
	for i := 0; i < len(words); i += 4 {
		binary.NativeEndian.PutUint32(words[i:], binary.BigEndian.Uint32(words[i:]))
	}
	addr, _ := netip.AddrFromSlice(words)
	number, err := hex.DecodeString(port)
	if err != nil || len(number) != 2 || !addr.IsValid() {
		return netip.AddrPort{}, fmt.Errorf("%q is no address", s)
	}
	return netip.AddrPortFrom(addr.Unmap(), binary.BigEndian.Uint16(number)), nil
}
