// Package freeport gives tests local ports that no other test gets.
package freeport

import (
	"fmt"
	"io"
	"math/rand/v2"
	"sync"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The range of ports for Get. It is below Linux's ephemeral range, so that no outgoing connection or listener on
// port 0 takes a port before the caller of Get has bound it.
const (
	firstPort = 20000
	lastPort  = 31999
)

// reservedPorts prevents two callers from getting the same port. On Linux this also works across processes.
var reservedPorts = struct {
	sync.Mutex
	ports map[int]io.Closer
}{ports: make(map[int]io.Closer)}

// Get returns a local port that is free for both TCP and UDP and that it has not returned before. On Linux it also
// skips the ports that other running processes have reserved. It is safe for concurrent use.
func Get() (int, error) {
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
		if localfleet.CheckFree(localfleet.LoopbackAddr(port)) != nil {
			_ = reservation.Close()
			continue
		}
		reservedPorts.ports[port] = reservation
		return port, nil
	}
	return 0, fmt.Errorf("no free port between %d and %d", firstPort, lastPort)
}

// Addresses returns addresses that are free and that this process has not returned before.
func Addresses() (localfleet.Addresses, error) {
	var a localfleet.Addresses
	for _, p := range []*string{&a.HTTP, &a.XDS, &a.Gossip, &a.Listener, &a.Admin} {
		port, err := Get()
		if err != nil {
			return localfleet.Addresses{}, err
		}
		*p = localfleet.LoopbackAddr(port)
	}
	return a, nil
}
