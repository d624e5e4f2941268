package fleet_test

import (
	"net/netip"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestMachineSetMatchesEveryAddressIfItHasMoreThan99Entries(t *testing.T) {
	var list []netip.Addr
	for i := range 100 {
		list = append(list, netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
	}
	first, last, unlisted := list[0], list[98], netip.MustParseAddr("10.0.1.0")
	most, all := fleet.MachinesOf(list[:99]), fleet.MachinesOf(list)
	if !most.Has(first) || !most.Has(last) || most.Has(unlisted) || !all.Has(unlisted) || fleet.MachinesOf(nil).Has(unlisted) {
		t.Errorf("the sets are %q and %q, want exactly the 99 machines and every machine", most, all)
	}
	r, err := fleet.DecodeReceipt(fleet.EncodeReceipt(fleet.Receipt{State: fleet.ReceiptGone, Behind: string(most)}))
	if err != nil || !fleet.Machines(r.Behind).Has(last) {
		t.Errorf("the set decoded from a receipt is %q, %v, want it to contain the last machine", r.Behind, err)
	}
	if home := fleet.MachinesOf([]netip.Addr{fleet.Party(netip.MustParseAddr("fd00::1"))}); !home.Has(netip.MustParseAddr("fd00::2")) {
		t.Error("another address of the same machine is not in the set")
	}
}
