package fleet_test

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Members of different versions read each other's metadata and receipts.
func TestEncodedMemberMetadataAndAcksMatchTheGoldenFile(t *testing.T) {
	all := fullMember()
	all.Revision = 7
	all.Probe = fleet.Probe{Kind: fleet.ProbeHTTP, Path: "/ready", OnBehalf: true, Interval: 2 * time.Second, Timeout: time.Second}
	tcp := minimalMember()
	tcp.Probe = fleet.Probe{Kind: fleet.ProbeTCP}
	signed := minimalMember()
	signed.ID = uuid.UUID{15: 1}
	signed, err := fleet.Sign("fleet", signed, ed25519.NewKeyFromSeed(bytes.Repeat([]byte{1}, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	routed := minimalMember()
	routed.Routes, routed.Protocol = []fleet.Route{{Host: "shop.example.org", Prefix: "/api"}, {Host: "x", Prefix: "/"}}, fleet.ProtocolH2
	eds := fleet.Member{Role: fleet.RoleEDS, Started: started, Version: fleet.FormatVersion}
	var lines strings.Builder
	for _, m := range []fleet.Member{all, minimalMember(), tcp, signed, routed, eds} {
		b, err := fleet.Encode(m)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&lines, "%s\n", b)
	}
	for _, r := range []fleet.Receipt{
		{Revision: 1 << 40, State: fleet.ReceiptPending, Clients: 258, Behind: "envoy-1"}, {Revision: 2, State: fleet.ReceiptServing, Clients: 1},
		{Revision: 3, State: fleet.ReceiptGone}, {Revision: 4, State: fleet.ReceiptDenied, Behind: "no room"},
		{Revision: 5, State: fleet.ReceiptServing, Clients: 3, Programs: 2, Behind: "shop, cart"}, {Revision: 6, State: fleet.ReceiptGone, Clients: 3, Programs: 2},
		{Revision: 7, State: fleet.ReceiptGone, Clients: 3, Behind: "*"},
	} {
		b := fleet.EncodeReceipt(r)
		if got, err := fleet.DecodeReceipt(b); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("%+v is decoded as %+v, %v, want the same receipt", r, got, err)
		}
		fmt.Fprintf(&lines, "%x\n", b)
	}
	golden.Check(t, "testdata/format.golden", lines.String())
}
