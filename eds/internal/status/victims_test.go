package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

func TestVictimsAreListedOnceWithTheirWorstHarm(t *testing.T) {
	empty := func(service string) client.Finding { return client.Finding{Kind: "empty", Service: service} }
	callers := func(kind, service string) client.Finding {
		return client.Finding{Kind: kind, Service: service, Dismiss: client.Subject{Kind: kind}}
	}
	affecting := func(kind, service string, affected client.Affected) client.Finding {
		return client.Finding{Kind: kind, Service: service, Affects: &affected, Text: "the login service of other words"}
	}
	address := func(sites ...string) client.Finding {
		return affecting("address_down", "", client.Affected{Sites: sites})
	}
	for _, tt := range []struct {
		want     string
		problems []client.Finding
	}{
		{"", []client.Finding{{Kind: "part", Service: "a"}, {Kind: "from_a_later_release", Service: "b"}}},
		{"", []client.Finding{{Kind: "failing", Service: "a", Text: "a: 20% of attempts are failing"}}},
		{"a:down", []client.Finding{callers("failing", "a"), empty("a")}},
		{"b.test:down a:down", []client.Finding{empty("a"), empty("b"), {Kind: "site_down", Service: "b", Name: "b.test"}}},
		{"every HTTPS site:down", []client.Finding{{Kind: "site_down", Name: "https"}}},
		{"c:down b:errors a:no_answer", []client.Finding{callers("unanswered", "a"), callers("failing", "b"), empty("c")}},
		{"a:down b:down c:down d:errors, at least 10",
			[]client.Finding{empty("a"), empty("b"), empty("c"), {Kind: "empty", Omitted: 7}, callers("failing", "d")}},
		{"a:errors", []client.Finding{empty("gate"), affecting("login_down", "gate", client.Affected{Services: []string{"a"}})}},
		{"a:errors b:errors c:errors, at least 7",
			[]client.Finding{affecting("login_down", "gate", client.Affected{Services: []string{"a", "b", "c"}, Omitted: 4})}},
		{"a.test:one_address b.test:one_address", []client.Finding{address("a.test"), address("a.test", "b.test")}},
		{"a.test:down c:down b.test:one_address",
			[]client.Finding{address("a.test", "b.test"), {Kind: "site_down", Name: "a.test"}, empty("c")}},
		{"", []client.Finding{{Kind: "address_down", Text: "DNS sends callers of a.test to 192.0.2.1"}}},
	} {
		var v client.Verdict
		for _, f := range tt.problems {
			annotate(&f, true)
			v.Problems = append(v.Problems, client.Seen{Finding: f})
		}
		addVictims(&v)
		var victims []string
		for _, victim := range v.Victims {
			victims = append(victims, victim.Name+":"+string(victim.Harm))
		}
		got := strings.Join(victims, " ")
		if v.MinVictims > 0 {
			got += fmt.Sprint(", at least ", v.MinVictims)
		}
		if got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

func TestFindingSaysWhichMachineItIsAbout(t *testing.T) {
	for _, tt := range []struct {
		kind       finding.Kind
		name, want string
	}{
		{finding.KindMachineDown, "web-1", "web-1"},
		{finding.KindServerUnreachable, "[fd00::7]:7946", "fd00::7"},
		{finding.KindEnvoyFailing, "edge@10.0.0.7:443", "10.0.0.7"},
		{finding.KindClientCutOff, "edge@10.0.0.7", "10.0.0.7"},
		{finding.KindZoneDown, "eu/a", ""},
	} {
		f := client.Finding{Kind: string(tt.kind), Name: tt.name}
		if annotate(&f, true); f.Machine != tt.want {
			t.Errorf("%s %s is about the machine %q, want %q", tt.kind, tt.name, f.Machine, tt.want)
		}
	}
}
