package status

import (
	"fmt"
	"strings"
	"testing"
)

func TestNoteLinksAServiceToTheSimilarNameThatAnEnvoyAsksFor(t *testing.T) {
	const (
		unlinked = "myservice: in service, but no Envoy asks for it; add it to an Envoy's --service flag, or use --dynamic"
		linked   = `myservice: in service, but no Envoy asks for it; an Envoy asks for "my-service", which does not exist, ` +
			"so check the spelling of both names"
	)
	var flood strings.Builder
	for i := range maxNameComparisons + 1 {
		fmt.Fprintf(&flood, "%d ", i)
	}
	for _, tt := range []struct {
		name, served, unknown string
		wantFirst             string
		wantNotes             int
	}{
		{"a similar name", "myservice", "my-service", linked, 1},
		{"an unrelated name", "myservice", "billing", unlinked, 1},
		{"the nearest of several", "myservice", "my--services my-service", linked, 1},
		{"more services than are listed", "a b c d e f myservice", "my-service", linked, maxListedPerKind},
		{"only the other server lacks the service", "my-service myservice", "my-service", unlinked, 1},
		{"too many names to compare", "myservice", flood.String() + "my-service", unlinked, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			local, other := reportFrom("1"), reportFrom("2")
			local.served = strings.Fields(tt.served)
			other.Clients.Connected = 1
			other.SubscribedServices = strings.Fields(tt.unknown)
			other.AskedOnly = other.SubscribedServices
			notes := MergeReports([]Report{local, other}, nil).Notes
			if len(notes) != tt.wantNotes || notes[0].Text != tt.wantFirst {
				t.Errorf("the notes are %+v, want %d that begin with %q", notes, tt.wantNotes, tt.wantFirst)
			}
		})
	}
}
