package edstest_test

import (
	"net/netip"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/edstest"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// This test drains an endpoint through the API, as your deployment tool would.
func Example() {
	var t *testing.T // In your code, this is the argument of the test function.
	testDrain(t)
}

func testDrain(t *testing.T) {
	server := edstest.Start(t, &fleet.Member{
		ID:       uuid.New(),
		Role:     fleet.RoleUpstream,
		Liveness: fleet.Alive,
		Service:  "shop",
		Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.7:9001"), Weight: 1, Health: fleet.Healthy},
	})
	c, err := client.New(client.Options{Servers: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	answer, err := c.Drain(t.Context(), "shop", "10.0.0.7:9001", client.Terms{For: "10m"})
	if err != nil {
		t.Fatal(err)
	}
	if answer.Value.Endpoint.Served {
		t.Error("the endpoint still gets traffic")
	}
}
