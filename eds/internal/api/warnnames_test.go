package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestDryRunWarnsAboutUnknownServicesAndEndpointsInADeclarativeConfig(t *testing.T) {
	const maxListed = 10
	var many strings.Builder
	many.WriteString(`{"services":{`)
	for i := range 20 {
		many.WriteString(fmt.Sprintf(`"s%02d":{"near":"zone"},`, i))
	}
	for body, want := range map[string][]string{
		`{"routes":{"a.test":"myservice"},"hosts":[{"selector":{"zone":"us-central1-a"},"state":"drain"}]}`:                                  nil,
		`{"routes":{"a.test":{"services":{"myservcie":5,"myservice":95}}}}`:                                                                  {`service "myservcie" has no members: its overrides will apply once it has some; did you mean "myservice"?`},
		`{"routes":{"a.test":"x"},"services":{"x":{"near":"zone","hosts":{"10.0.0.1:80":{"state":"drain"}}}}}`:                               {`service "x" has no members: its overrides will apply once it has some`},
		`{"routes":{"a.test":"legacy"},"services":{"legacy":{"merge":{"hosts":["10.0.0.9:80"]},"hosts":{"10.0.0.9:80":{"state":"drain"}}}}}`: nil,
		`{"hosts":[{"selector":{"zone":"us-centrall-a"},"state":"drain"}]}`:                                                                  {`no endpoint has zone=us-centrall-a: the override will apply once one does; did you mean "us-central1-a"?`},
		`{"hosts":[{"selector":{"zone":"us-central1-a","tag.canary":"false"},"state":"drain"}]}`:                                             {`no endpoint has tag.canary=false zone=us-central1-a: the override will apply once one does`},
		`{"services":{"myservice":{"hosts":{"127.0.0.1:8082":{"state":"drain"}}}}}`:                                                          {`service "myservice" has no endpoint 127.0.0.1:8082: the override will apply once it registers; did you mean "127.0.0.1:8081"?`},
		many.String()[:len(many.String())-1] + `}}`:                                                                                          {`service "s00" has no members: its overrides will apply once it has some`, "10 more names are unknown"},
	} {
		r := newRigWithoutClients(t)
		r.registry.members[0].Endpoint.Locality.Zone = "us-central1-a"
		r.registry.members[0].Endpoint.Health = fleet.Unhealthy // A drain then causes no outage, which has its own warning.
		// The second plan has no steps, but must still warn about the unknown names.
		for _, when := range []string{"at first", "again"} {
			got := planOf(t, r.mustAs("ci", 200, "PUT", "/declared/ci?dry_run=true", body)).Warnings
			if len(want) > 1 && len(got) == maxListed+1 {
				got = []string{got[0], got[maxListed]}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s, %s gets unexpected warnings:\n%s", when, body, strings.Join(got, "\n"))
			}
			r.mustAs("ci", 200, "PUT", "/declared/ci?keep=0", body)
		}
	}
}
