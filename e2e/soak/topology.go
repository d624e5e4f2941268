package main

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/e2e/soak/app"
)

// machine is the number of a host in the simulated network.
type machine int

const (
	eds1 machine = iota
	eds2
	eds3
	edge1
	edge2
	web1
	web2
	web3
	web4
	desk   // The operator's machine from which the fleet is observed. No fault affects it.
	laptop // Another operator's machine, which exists to be revoked.
	numMachines

	// survivor is the EDS server that is paused and partitioned like the others, but never restarted.
	survivor = eds1
)

var (
	servers            = []machine{eds1, eds2, eds3}
	restartableServers = []machine{eds2, eds3}
	edges              = []machine{edge1, edge2}
	webs               = []machine{web1, web2, web3, web4}
	services           = []string{"shop", "cart"}
)

func (m machine) String() string {
	return [...]string{
		"eds-1", "eds-2", "eds-3", "edge-1", "edge-2", "web-1", "web-2", "web-3", "web-4", "desk", "laptop",
	}[m]
}

// role returns the role with which the machine joins the fleet.
func (m machine) role() string {
	switch {
	case m <= eds3:
		return "eds"
	case m <= edge2:
		return "envoy"
	case m <= web4:
		return "upstream"
	default:
		return "operator"
	}
}

// ip returns the machine's address, which is the same in every IPv4 network of the package netns.
func (m machine) ip() string { return new(netns.Net).Addr(int(m)) }

// endpoint is one instance of a service. It keeps its service, machine and mechanism, but a restart can change its port.
type endpoint struct {
	service   string
	mechanism app.Mechanism
	machine   machine
	port      int
}

// target identifies an endpoint as the EDS servers and operators see it.
type target struct{ service, addr string }

func (t target) String() string { return t.service + " " + t.addr }

func (e endpoint) target() target {
	return target{e.service, fmt.Sprintf("%s:%d", e.machine.ip(), e.port)}
}

// otherPort returns the port to which a restart can move the endpoint. Each endpoint alternates between two ports, so
// that addresses are both abandoned and reused.
func (e endpoint) otherPort() int { return e.port ^ 1 }

// initialEndpoints gives each service one endpoint for each way to register, spread evenly over the machines.
func initialEndpoints() []endpoint {
	var all []endpoint
	for s, service := range services {
		for i, mechanism := range app.Mechanisms() {
			all = append(all, endpoint{service, mechanism, webs[(s+i)%len(webs)], 9000 + 2*len(all)})
		}
	}
	return all
}
