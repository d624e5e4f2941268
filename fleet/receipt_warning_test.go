package fleet_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestDrainAckKeepsItsAddressListWhenEncodedWithALongMessage(t *testing.T) {
	listed := netip.MustParseAddr("10.0.0.1")
	for _, machines := range []fleet.Machines{"", fleet.MachinesOf([]netip.Addr{listed}), "*"} {
		sent := fleet.Receipt{State: fleet.ReceiptGone, Behind: string(machines), Warning: strings.Repeat("cut off ", 100)}
		encoded := fleet.EncodeReceipt(sent)
		got, err := fleet.DecodeReceipt(encoded)
		if err != nil || got.Behind != sent.Behind || strings.HasPrefix(got.Warning, "cut off") == (machines == "*") {
			t.Errorf("machines %q: decoded %+v with error %v", machines, got, err)
		}
	}
}
