package show_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
)

func TestOverrideThatMatchesNoContainerSaysSo(t *testing.T) {
	var out strings.Builder
	err := show.Overrides(&out, time.Now(), []client.Override{
		{Service: "web", Host: "good@m1", Weight: 5},
		{Service: "web", Host: "bad@m1", Weight: 5, Unmatched: []string{"bad@m1"}},
	})
	if got := out.String(); err != nil || strings.Count(got, "nothing is running") != 1 || !strings.Contains(got, "under the name bad@m1") {
		t.Errorf("the table is:\n%s\nerror: %v", got, err)
	}
}

func TestClientsTableDoesNotGrowWithTheNumberOfServices(t *testing.T) {
	now := time.Now()
	envoy := client.Follower{Node: "edge"}
	envoy.Services = slices.Grow(envoy.Services, 5000)[:5000]
	for i := range envoy.Services {
		s := &envoy.Services[i]
		s.Name, s.BehindSince, s.Denied = fmt.Sprint("s", i), now.Add(-time.Second), "it is internal"
	}
	var out strings.Builder
	err := show.Clients(&out, now, []client.Follower{envoy})
	const want = "s0,s1,s2 and 4997 more  s0 for 1s,s1 for 1s,s2 for 1s and 4997 more  no endpoints of s0,s1,s2 and 4997 more: it is internal\n"
	if err != nil || !strings.HasSuffix(out.String(), want) {
		t.Errorf("the table is:\n%.1000s\nerror: %v", out.String(), err)
	}
}
