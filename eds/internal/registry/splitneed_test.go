package registry

import (
	"strings"
	"testing"
)

// In each case, c is the only endpoint with version=2.
func TestServiceSaysWhichRequestsDependOnTheLastEndpointOfAGroup(t *testing.T) {
	for _, tt := range []struct {
		events, endpoint string
		needed, dropped  string // The share with which each description starts, or "" for none.
	}{
		{"split 5", "a", "", ""},
		{"split 5\nb left", "a", "95 %", ""},
		{"split 5\nb left", "c", "", ""}, // The majority takes the canary's requests.
		{"split 50", "c", "50 %", ""},
		{"split 0\nb left", "a", "100 %", ""},
		{"split 0", "c", "", ""},
		{"split 5\nb left\ndrain a", "a", "", "95 %"},
		{"split 0\nb left\ndrain a", "a", "", "100 %"},
		{"b-c left", "a", "", ""},
	} {
		svc, _ := play(t, "a-c join\nc newer\n"+tt.events+"\n").snap.Find("s")
		needed, _, _ := strings.Cut(svc.DescribeNeed(svc.EndpointsAt(addrOf(tt.endpoint))[0]), " of the requests to s would fail")
		dropped, _, _ := strings.Cut(svc.DescribeDropped(), " of the requests to s fail")
		if needed != tt.needed || dropped != tt.dropped {
			t.Errorf("after %q, %q need %s and %q fail, want %q and %q", tt.events, needed, tt.endpoint, dropped, tt.needed, tt.dropped)
		}
	}
}

func TestDescriptionOfFailingRequestsListsOnlyTheEmptyGroupsThatHaveAShare(t *testing.T) {
	for events, want := range map[string]string{
		"split 5\na dead":  "(the rest)",
		"split 0\na dead":  "(the rest)",
		"split 95\nb dead": "(version=2)",
	} {
		svc, _ := play(t, "ab join\nb newer\n"+events).snap.Find("s")
		if got := svc.DescribeDropped(); !strings.HasSuffix(got, want) {
			t.Errorf("after %q the description is %q, want %s", events, got, want)
		}
	}
	if svc, _ := play(t, "a join\na dead").snap.Find("s"); svc.DescribeDropped() != "" {
		t.Errorf("without a split, the description is %q", svc.DescribeDropped())
	}
}
