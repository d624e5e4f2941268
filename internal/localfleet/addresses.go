package localfleet

import (
	"errors"
	"fmt"
	"net"
	"strconv"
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
