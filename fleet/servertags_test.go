package fleet

import (
	"bytes"
	"testing"
	"time"
)

// A release that does not know the field keeps it in Unknown, and verifies the signature over what it then encodes.
func TestServerTagsAreEncodedAsAnEarlierReleaseKeepsThem(t *testing.T) {
	server := Member{Role: RoleEDS, Version: FormatVersion, Started: time.UnixMilli(1_700_000_000_000), Revision: 2}
	server.Endpoint.Health = Draining
	atEarlierRelease := server
	atEarlierRelease.Unknown = `"ek":{"feature":"1"}`
	server.Endpoint.Tags = map[string]string{"feature": "1"}

	got, err := Encode(server)
	if err != nil {
		t.Fatal(err)
	}
	if want, err := Encode(atEarlierRelease); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the metadata is %s, but an earlier release would encode %s (%v)", got, want, err)
	}
	if decoded, err := Decode(got); err != nil || decoded.Endpoint.Tags["feature"] != "1" {
		t.Errorf("it is decoded as %+v (%v)", decoded, err)
	}
}
