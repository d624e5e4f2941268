package operator

import (
	"bytes"
	"net/netip"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// newTestAPIAtTwoAddresses has two endpoints of web and one of other at 10.77.1.12, and one of web elsewhere.
func newTestAPIAtTwoAddresses(t *testing.T) *testAPI {
	at := func(ip string, m *fleet.Member) *fleet.Member {
		m.Endpoint.Addr = netip.AddrPortFrom(netip.MustParseAddr(ip), m.Endpoint.Addr.Port())
		return m
	}
	return newTestAPIWith(t,
		at("10.77.1.12", member(firstID, "web", 8081)), at("10.77.1.12", member(secondID, "web", 8082)),
		at("10.77.1.12", member(otherID, "other", 8083)), at("10.77.1.13", member("88ab0000-2222-4333-8444-555555555555", "web", 8081)),
		at("10.77.1.13", member("99ab0000-2222-4333-8444-555555555555", "other", 8083)))
}

func TestAnAddressAloneStandsForAllEndpointsThere(t *testing.T) {
	r := newTestAPIAtTwoAddresses(t)
	r.runSteps(
		step{"drain 10.77.1.99", cli.ExitNotFound, "no endpoint has ip=10.77.1.99"},
		step{"drain web", cli.ExitUsage, "want rollcall drain SERVICE ENDPOINT | drain IP | drain --zone ZONE"},
		step{"drain 10.77.1.12 --zone z1", cli.ExitUsage, "wrong number of arguments"},
		step{"undrain 10.77.1.12", cli.ExitNotFound, "there is no override for an endpoint at 10.77.1.12"},
		step{"drain 10.77.1.12 --dry-run", 0, "ip=10.77.1.12: 3 endpoints in all services; 2 services would change\n"},
		step{"drain 10.77.1.13", cli.ExitUsage, "this changes all endpoints with ip=10.77.1.13, of 2 services: pass --yes if that is intended"},
		step{"drain --member-host 10.77.1.13", 0, "0 of 2 such endpoints are served"},
		step{"undrain --member-host 10.77.1.13", 0, "ip=10.77.1.13: revoked\n"},
		step{"drain 10.77.1.12 --yes --reason disk", 0, "ip=10.77.1.12: drain by ann, until revoked: disk\n0 of 3 such endpoints are served\n"},
		step{"undrain web 10.77.1.12", cli.ExitUsage, "10.77.1.12 is drained with all endpoints that have ip=10.77.1.12: revoke that with rollcall undo "},
		step{"undrain 10.77.1.12", 0, "ip=10.77.1.12: revoked\n"},
		step{"services", 0, "other    auto  2 of 2  0\nweb      auto  3 of 3  0\n"},
	)
}

func TestEndpointsOfOneServiceAtAnAddressAreChangedTogether(t *testing.T) {
	r := newTestAPIAtTwoAddresses(t)
	r.runSteps(
		step{"drain web 10.77.1.99", cli.ExitNotFound, `no endpoint of service "web" is at 10.77.1.99: known endpoints are "10.77.1.1`},
		step{"drain web 10.77.1.12 --dry-run", 0, "web: 1 of 3 endpoints would be served, now 3;"},
		step{"drain web 10.77.1.12 --if-match auto", cli.ExitUsage, "--if-match applies to a single endpoint: name one of 10.77.1.12:8081, 10.77.1.12:8082"},
		step{"drain web 10.77.1.12", 0, "web 10.77.1.12:8082: drain by ann, until revoked\nout, not served\n1 of 3 endpoints of the service are served\n"},
		step{"drain web 10.77.1.13", cli.ExitUsage, `no endpoint of service "web" would be served any more`},
		step{"services", 0, "other    auto  2 of 2  0\nweb      auto  1 of 3  2\n"},
		step{"why web 10.77.1.13", 0, "web 10.77.1.13:8081 is up: it answers"},
		step{"why web 10.77.1.12", cli.ExitUsage, `10.77.1.12 has several endpoints of service "web": name one of 10.77.1.12:8081, 10.77.1.12:8082`},
		step{"undrain other 10.77.1.12", cli.ExitNotFound, "there is no override for an endpoint at 10.77.1.12"},
		step{"undrain web 10.77.1.12", 0, "web 10.77.1.12:8082: no override\nup, served"},
		step{"services", 0, "web      auto  3 of 3  0\n"},
	)
}

func TestWhatIsAtAnAddressIsUndone(t *testing.T) {
	r := newTestAPIAtTwoAddresses(t)
	r.mustRun("weight", "web", "10.77.1.12:8081", "5")
	r.mustRun("drain", "10.77.1.12:8083")
	r.mustRun("exclude", "web", secondID)
	r.runSteps(
		step{"undrain 10.77.1.12 --dry-run", 0, "other: 2 of 2 endpoints would be served, now 1;"},
		step{"undrain 10.77.1.12", 0, "other 10.77.1.12:8083: no override\n"},
		step{"undrain 10.77.1.12", cli.ExitNotFound, "no endpoint at 10.77.1.12 is drained, excluded or forced: rollcall undo 10.77.1.12 revokes"},
		step{"undo 10.77.1.12", 0, "web 10.77.1.12:8081: revoked\n"},
		step{"undo 10.77.1.12", cli.ExitNotFound, "there is no override for an endpoint at 10.77.1.12"},
		step{"drain 10.77.1.99:80", cli.ExitNotFound, "no service has an endpoint at 10.77.1.99:80"},
	)
	if left := r.overrides(); len(left) > 0 {
		t.Errorf("these overrides are still active: %+v", left)
	}
}

func TestUndoingTheAddressOfAManualHostLeavesOtherOverridesAlone(t *testing.T) {
	r := newTestAPIAtTwoAddresses(t)
	r.mustRun("merge", "legacy", "127.0.0.9:80")
	r.mustRun("drain", "10.77.1.13", "--yes")
	r.runSteps(
		step{"undrain 127.0.0.9", cli.ExitNotFound, "there is no override for an endpoint at 127.0.0.9"},
		step{"undo 127.0.0.9", cli.ExitNotFound, "there is no override for an endpoint at 127.0.0.9"},
	)
	if left := r.overrides(); len(left) != 2 {
		t.Errorf("want the list and the drain, but the active overrides are %+v", left)
	}
}

func TestPersonIsAskedBeforeAnAddressIsDrained(t *testing.T) {
	r := newTestAPIAtTwoAddresses(t)
	keyboard, tty := terminalPair(t)
	if _, err := keyboard.WriteString("n\n"); err != nil {
		t.Fatal(err)
	}
	var shown, asked bytes.Buffer
	root := newRoot()
	root.SetIn(tty)
	root.SetOut(&shown)
	root.SetErr(&asked)
	root.SetArgs([]string{"drain", "10.77.1.13"})
	err := root.ExecuteContext(t.Context())
	if err == nil || len(r.overrides()) > 0 || !strings.Contains(shown.String(), "\nother    2           1 ") || asked.String() != "this changes all endpoints with ip=10.77.1.13, of 2 services. Continue? [y/N] " {
		t.Errorf("%v: shown is %s, asked %q, in force %+v", err, &shown, &asked, r.overrides())
	}
}

func TestWhyFindsTheServiceOfAnAddress(t *testing.T) {
	newTestAPI(t).runSteps(
		step{"why 127.0.0.1:8083", 0, "other 127.0.0.1:8083 is up"},
		step{"why 127.0.0.1", cli.ExitUsage, "name one of other, web before it"},
		step{"why 127.0.0.1:1", cli.ExitNotFound, "no service has an endpoint at 127.0.0.1:1"},
		step{"why web", cli.ExitUsage, "wrong number of arguments"},
	)
}
