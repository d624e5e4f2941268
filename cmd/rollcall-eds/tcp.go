package main

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/rollcall-fleet/rollcall/envoy"
)

// parseTCPListeners parses the values of --tcp. As with --listen, :PORT stands for all IPv4 addresses.
func parseTCPListeners(values []string, isDynamic bool) (listeners []envoy.TCPListener, err error) {
	for _, value := range values {
		address, service, _ := strings.Cut(value, "=")
		if strings.HasPrefix(address, ":") {
			address = "0.0.0.0" + address
		}
		addr, err := netip.ParseAddrPort(address)
		if err != nil || service == "" {
			return nil, fmt.Errorf("--tcp is %q: want IP:PORT=SERVICE, such as 127.0.0.1:6379=cache", value)
		}
		listeners = append(listeners, envoy.TCPListener{Address: addr, Service: service})
	}
	if len(listeners) > 0 && !isDynamic {
		return nil, errors.New("--tcp requires --dynamic")
	}
	return listeners, nil
}
