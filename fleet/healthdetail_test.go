package fleet_test

import (
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const rateLimited = "last check: status 429 Too Many Requests"

// receiveSigned returns m as another member decodes it, and checks its signature.
func receiveSigned(t *testing.T, m fleet.Member) fleet.Member {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	m, err := fleet.Sign("rollcall", m, key)
	if err != nil {
		t.Fatal(err)
	}
	meta, _ := fleet.Encode(m) // Sign has checked that m can be encoded.
	got, err := fleet.Decode(meta)
	got.ID = m.ID
	if err != nil || !fleet.Verify("rollcall", got, []ed25519.PublicKey{key.Public().(ed25519.PublicKey)}) {
		t.Fatalf("%s cannot be verified: %v", meta, err)
	}
	return got
}

func TestHealthCheckMessageSurvivesARoundTripInSignedMetadata(t *testing.T) {
	for detail, want := range map[string]string{rateLimited: rateLimited, "a\xffb": "a?b", strings.Repeat("a", 500): ""} {
		m := minimalMember()
		m.HealthDetail = detail
		if got := receiveSigned(t, m).HealthDetail; got != want {
			t.Errorf("%q arrives as %q, want %q", detail, got, want)
		}
	}
}

func TestHealthCheckMessageNeverPushesMetadataOverTheSizeLimit(t *testing.T) {
	for size := 300; size <= fleet.MaxMeta; size++ {
		without := padded(t, minimalMember(), size)
		with := without
		with.HealthDetail = rateLimited
		if _, err := fleet.Encode(with); err != nil {
			t.Fatalf("%d bytes: %v", size, err)
		}
		got, want := fleet.CheckRoom(with, true), fleet.CheckRoom(without, true)
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%d bytes: CheckRoom = %v, want %v", size, got, want)
		}
		if want == nil {
			receiveSigned(t, with)
		}
	}
}

func TestMetadataWithAHealthCheckMessageStaysDecodableAfterJSONEscaping(t *testing.T) {
	m := minimalMember()
	m.HealthDetail = strings.Repeat("&", 100)
	meta, _ := fleet.Encode(m)
	embedded, _ := json.Marshal(json.RawMessage(meta))
	if _, err := fleet.Decode(embedded); err != nil {
		t.Error(err)
	}
}

func TestHealthCheckMessageIsEncodedLastInMemberMetadata(t *testing.T) {
	m := minimalMember()
	m.Unknown, m.HealthDetail = `"new":1`, "why"
	if meta, err := fleet.Encode(m); !strings.HasSuffix(string(meta), `,"new":1,"hr":"why"}`) {
		t.Errorf("the metadata is %s, %v, want the health detail last", meta, err)
	}
}
