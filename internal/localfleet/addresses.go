package localfleet

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// Addresses holds the local host:port addresses that a fleet listens on.
type Addresses struct {
	HTTP     string // The EDS server's HTTP port: API, console and REST discovery.
	XDS      string // The EDS server's gRPC port.
	Gossip   string // The EDS server's gossip port, both TCP and UDP.
	Listener string // Envoy's listener.
	Admin    string // Envoy's admin interface.
}

// DefaultAddresses returns the addresses that rollcall's commands use by default.
func DefaultAddresses() Addresses {
	return Addresses{
		HTTP:     "127.0.0.1:8080",
		XDS:      "127.0.0.1:18000",
		Gossip:   "127.0.0.1:7946",
		Listener: "127.0.0.1:10000",
		Admin:    "127.0.0.1:9901",
	}
}

// FreeAddresses returns addresses that are free and that this process has not returned before.
func FreeAddresses() (Addresses, error) {
	var a Addresses
	for _, p := range []*string{&a.HTTP, &a.XDS, &a.Gossip, &a.Listener, &a.Admin} {
		port, err := FreePort()
		if err != nil {
			return Addresses{}, err
		}
		*p = LoopbackAddr(port)
	}
	return a, nil
}

// CheckFree returns an error that lists every address of a that is in use.
func (a Addresses) CheckFree() error {
	var errs []error
	for _, l := range []struct{ what, addr string }{
		{"the EDS server's HTTP port", a.HTTP},
		{"the EDS server's gRPC port", a.XDS},
		{"the EDS server's gossip port", a.Gossip},
		{"Envoy's listener", a.Listener},
		{"Envoy's admin port", a.Admin},
	} {
		if err := CheckFree(l.addr); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", l.what, err))
		}
	}
	return errors.Join(errs...)
}

// CheckFree returns an error unless addr is free for both TCP and UDP.
func CheckFree(addr string) error {
	return withoutForks(func() error { return listenBriefly(addr) })
}

func listenBriefly(addr string) error {
	tcp, err := net.Listen("tcp", addr)
	if err != nil {
		return fmt.Errorf("%s is in use by another process: %w", addr, err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", addr)
	if err != nil {
		return fmt.Errorf("%s is in use by another process: %w", addr, err)
	}
	return udp.Close()
}

// LoopbackAddr returns the address of a port on 127.0.0.1.
func LoopbackAddr(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// The range of ports for FreePort. It is below Linux's ephemeral range, so that no outgoing connection or listener on
// port 0 takes a port before the caller of FreePort has bound it.
const (
	firstPort = 20000
	lastPort  = 31999
)

// reservedPorts prevents two callers from getting the same port. On Linux this also works across processes.
var reservedPorts = struct {
	sync.Mutex
	ports map[int]io.Closer
}{ports: make(map[int]io.Closer)}

// FreePort returns a local port that is free for both TCP and UDP and that it has not returned before. On Linux it also
// skips the ports that other running processes have reserved. It is safe for concurrent use.
func FreePort() (int, error) {
	reservedPorts.Lock()
	defer reservedPorts.Unlock()
	for range 1000 {
		port := firstPort + rand.IntN(lastPort-firstPort+1)
		if reservedPorts.ports[port] != nil {
			continue
		}
		reservation, err := reservePort(port)
		if err != nil {
			continue
		}
		// The check binds the port, so it must not touch one that another process has reserved.
		if CheckFree(LoopbackAddr(port)) != nil {
			_ = reservation.Close()
			continue
		}
		reservedPorts.ports[port] = reservation
		return port, nil
	}
	return 0, fmt.Errorf("no free port between %d and %d", firstPort, lastPort)
}
