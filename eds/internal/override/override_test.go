package override

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func host(addr string) Endpoint {
	return Endpoint{Addr: netip.MustParseAddrPort(addr), Weight: 1, Health: fleet.Healthy}
}

func list(service string, mode Mode, addrs ...string) Override {
	o := Override{Service: service, Mode: mode, Since: time.Date(2026, 1, 2, 3, 4, 5, 6_000_000, time.UTC)}
	for _, a := range addrs {
		o.Endpoints = append(o.Endpoints, host(a))
	}
	return o
}

// change modifies the second endpoint of a valid list.
func change(f func(*Endpoint)) Override {
	o := list("s", Merge, "10.0.0.1:80", "10.0.0.2:80")
	f(&o.Endpoints[1])
	return o
}

func TestInvalidListsOfManuallyAddedEndpointsAreRejected(t *testing.T) {
	var many []Endpoint
	for i := range MaxEndpoints + 1 {
		many = append(many, host(netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 80).String()))
	}
	for name, tt := range map[string]struct {
		o    Override
		want string // Empty if the override is valid.
	}{
		"merge":             {list("s", Merge, "10.0.0.1:80", "[fd00::1]:80"), ""},
		"pin":               {list("s", Pin, "10.0.0.1:80"), ""},
		"empty pin":         {list("s", Pin), ""},
		"one ip, two ports": {list("s", Pin, "10.0.0.1:80", "10.0.0.1:81"), ""},
		"10000 hosts":       {Override{Service: "s", Mode: Pin, Endpoints: many[:MaxEndpoints]}, ""},
		"10001 hosts":       {Override{Service: "s", Mode: Pin, Endpoints: many}, "hosts has 10001 entries"},
		"no service":        {list("", Pin), "service name is empty"},
		"service slash":     {list("a/b", Pin), "slash"},
		"service too long":  {list(strings.Repeat("a", 201), Pin), "201 bytes"},
		"no mode":           {list("s", ""), `mode is ""`},
		"auto":              {list("s", Auto), `mode is "auto"`},
		"no address":        {change(func(e *Endpoint) { e.Addr = netip.AddrPort{} }), "hosts[1]: address"},
		"port 0":            {change(func(e *Endpoint) { e.Addr = netip.MustParseAddrPort("10.0.0.2:0") }), "hosts[1]: port is 0"},
		"unspecified":       {change(func(e *Endpoint) { e.Addr = netip.MustParseAddrPort("[::]:80") }), "hosts[1]: address"},
		"weight 0":          {change(func(e *Endpoint) { e.Weight = 0 }), "hosts[1]: weight is 0"},
		"weight 65536":      {change(func(e *Endpoint) { e.Weight = 65536 }), "hosts[1]: weight is 65536"},
		"no health":         {change(func(e *Endpoint) { e.Health = "" }), `hosts[1]: state ""`},
		"a reserved tag":    {change(func(e *Endpoint) { e.Tags = map[string]string{"az": "z"} }), `hosts[1]: tag "az"`},
		"address twice":     {change(func(e *Endpoint) { e.Addr = netip.MustParseAddrPort("10.0.0.1:80") }), "hosts[1]: address 10.0.0.1:80 is already hosts[0]"},
	} {
		t.Run(name, func(t *testing.T) {
			err := tt.o.Check()
			if (tt.want == "" && err != nil) || (tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want))) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}
