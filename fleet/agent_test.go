package fleet

import (
	"strings"
	"testing"
	"time"
)

func TestAgentMetadataIncludesTheMachineNameOnlyIfItIsValid(t *testing.T) {
	for name, want := range map[string]string{"web-1": "web-1", strings.Repeat("x", MaxMeta): "", "a\nb": ""} {
		meta, err := Encode(Member{Role: RoleAgent, Started: time.Now(), Endpoint: Endpoint{Tags: map[string]string{"machine": name}}})
		if err != nil {
			t.Fatal(err)
		}
		if m, err := Decode(meta); err != nil || m.Endpoint.Tags["machine"] != want {
			t.Errorf("%.20q is decoded as %q, %v", name, m.Endpoint.Tags, err)
		}
	}
}
