package calls_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/calls"
)

func TestAddressesInUsersFilesStayTheSame(t *testing.T) {
	for service, want := range map[string]string{"db": "169.254.86.62", "cache": "169.254.83.157", "wiki-db": "169.254.91.69"} {
		if got := calls.AddressOf(service).String(); got != want {
			t.Errorf("%s has the address %s, want %s", service, got, want)
		}
	}
}

func TestEveryAddressIsInTheRangeThatTheFirewallRedirects(t *testing.T) {
	first, last := netip.MustParseAddr("169.254.81.0"), netip.MustParseAddr("169.254.95.254")
	for i := range 50_000 {
		if addr := calls.AddressOf(fmt.Sprint("service-", i)); addr.Less(first) || last.Less(addr) {
			t.Fatalf("service-%d has the address %s", i, addr)
		}
	}
}
