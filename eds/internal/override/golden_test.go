package override

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers of different versions share overrides, and a database outlives its server.
func TestOverridesKeepTheirFormatOnDiskAndOnTheWire(t *testing.T) {
	made := time.Date(2026, 1, 2, 3, 4, 5, 6_000_000, time.UTC)
	l := list("web", Merge, "10.0.0.1:80", "[fd00::1]:80")
	l.Endpoints[0].Probe, l.Endpoints[0].Tags = true, map[string]string{"version": "2"}
	l.Stamp = replica.Stamp{Wall: 1, Count: 2, Server: uuid.UUID{3}}
	one := Override{
		Service: "web", Endpoint: "10.0.0.1:80", State: Drain, Weight: 5, Tags: map[string]string{"az": "a"},
		Actor: "ann", Reason: "disk", Since: made, Until: made.Add(time.Hour), For: time.Hour, Remaining: time.Minute, Revoked: true,
	}
	route := Override{Key: shop, To: []Target{{"a", 95}, {"b", 5}}, Since: made}
	h2 := Override{Key: settings, Protocol: HTTP2, Policy: "ring_hash", Since: made}
	zone := Override{Key: Selection{InZone: "a", InRegion: "eu"}.Key(), State: Drain, Since: made}
	shared := Override{Service: "web", Endpoint: SplitKey, Split: halves, Owner: "ci", Actor: "ann", Since: made}
	sent, err := Encode([]Override{l, one, route, h2, zone, shared})
	if err != nil {
		t.Fatal(err)
	}
	kept, err := json.Marshal(record{Override: one, Ended: true})
	if err != nil {
		t.Fatal(err)
	}
	entry, err := json.Marshal(AuditEntry{Override: one, Before: &l})
	if err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "testdata/format.golden", string(sent)+"\n"+string(kept)+"\n"+string(entry)+"\n")
}

// A later version may send an unknown kind of override in the same message as known kinds.
func TestDecodeSkipsUnknownOverridesAndReturnsTheRest(t *testing.T) {
	sent := `[
		{"Service":"web","Host":"10.0.0.1:80","State":"drain","Stamp":"000000000001-00000000-01000000000000000000000000000000"},
		{"Service":"web","Host":"of a later kind","Stamp":"000000000001-00000001-01000000000000000000000000000000"},
		{"Service":"web","Host":"split","Split":{"tag":["a","b"]},"Stamp":"000000000001-00000002-01000000000000000000000000000000"},
		{"Service":"web","Host":"10.0.0.2:80","State":"drain","Stamp":"000000000001-00000003-01000000000000000000000000000000"}]`
	list, err := Decode([]byte(sent))
	if len(list) != 2 || list[0].Endpoint != "10.0.0.1:80" || list[1].Endpoint != "10.0.0.2:80" {
		t.Errorf("Decode returned %+v, want the two drains", list)
	}
	if err == nil || !strings.Contains(err.Error(), "override 1 of another server") || !strings.Contains(err.Error(), "override 2 of another server") {
		t.Errorf("the error is %v, want it to report overrides 1 and 2", err)
	}
}
