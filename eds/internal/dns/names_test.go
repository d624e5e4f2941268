package dns

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestServicesWithoutANameAreLeftOut(t *testing.T) {
	long := strings.Repeat("x", 63)
	z := zoneOf(t, registrytest.Settled(serviceOf("_tcp", "10.0.0.1:80"), serviceOf("a.b", "10.0.0.1:80"), serviceOf("web", "10.0.0.2:80"),
		serviceOf("web-", "10.0.0.2:80"), serviceOf(long, "10.0.0.2:80"), serviceOf("zürich", "10.0.0.2:80")))
	if want := []string{"_tcp", "a.b", "web-", long, "zürich"}; !slices.Equal(z.Unnamed, want) {
		t.Errorf("left out are %q, want %q", z.Unnamed, want)
	}
}

// retired is a service that all endpoints have left.
func retired(name string) registry.Service {
	s := registry.Service{Name: name, Last: registrytest.Endpoint("10.0.0.9:80")}
	s.Last.State, s.Last.Served = registry.StateLeft, false
	return s
}

// Two services differ in case alone: which one resolvers find, as Snapshots follow each other.
func TestServiceKeepsItsNameWhenAnotherDiffersInCase(t *testing.T) {
	upper, lower, three := serviceOf("Web", "10.0.0.1:80"), serviceOf("web", "10.0.0.2:80"), serviceOf("web", "10.0.0.2:80", "10.0.0.3:80", "10.0.0.4:80")
	crashed := registrytest.Service("web", "10.0.0.2:80")
	crashed.Endpoints[0].Served = false
	named := registry.Service{Name: "Web"} // by a setting of an operator alone
	for _, tt := range []struct {
		name   string
		owners map[string]string // from before a restart
		steps  [][]registry.Service
		want   []string   // the service that has the name, after each step
		taken  []Conflict // at the end
	}{
		{"one in upper case appears and leaves", nil, [][]registry.Service{{lower}, {upper, lower}, {retired("Web"), lower}, {lower}}, []string{"web", "web", "web", "web"}, nil},
		{"one in lower case appears", nil, [][]registry.Service{{upper}, {upper, three}}, []string{"Web", "Web"}, []Conflict{{"web", "Web"}}},
		{"a file names one", nil, [][]registry.Service{{lower}, {named, lower}}, []string{"web", "web"}, []Conflict{{"Web", "web"}}},
		{"a file names one first", nil, [][]registry.Service{{named}, {named, lower}, {upper, lower}}, []string{"Web", "web", "web"}, []Conflict{{"Web", "web"}}},
		{"the endpoints of the first are dead", nil, [][]registry.Service{{lower}, {upper, crashed}}, []string{"web", "web"}, []Conflict{{"Web", "web"}}},
		{"it is renamed", nil, [][]registry.Service{{lower}, {upper, lower}, {upper, retired("web")}, {upper}, {upper, lower}}, []string{"web", "web", "Web", "Web", "Web"}, []Conflict{{"web", "Web"}}},
		{"it stops and starts again", nil, [][]registry.Service{{lower}, {upper, retired("web")}, {upper, lower}}, []string{"web", "Web", "web"}, []Conflict{{"Web", "web"}}},
		{"the server has restarted", map[string]string{"web": "Web"}, [][]registry.Service{{upper, three}}, []string{"Web"}, []Conflict{{"web", "Web"}}},
		{"the server is new", nil, [][]registry.Service{{upper, three}}, []string{"web"}, []Conflict{{"Web", "web"}}},
		{"the server is new, and they are alike", nil, [][]registry.Service{{upper, lower}}, []string{"web"}, []Conflict{{"Web", "web"}}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d, _ := newDomain("rollcall.internal", "")
			z := &zone{owners: tt.owners}
			for i, step := range tt.steps {
				z = d.newZone(registrytest.Settled(step...), z)
				if got := z.services["web"].source.Name; got != tt.want[i] {
					t.Errorf("after step %d %s has the name, want %s", i, got, tt.want[i])
				}
			}
			if !slices.Equal(z.Conflicts, tt.taken) {
				t.Errorf("without a name are %v, want %v", z.Conflicts, tt.taken)
			}
		})
	}
}

// Until gossip has settled, the service that owns a name may be unknown.
func TestNameStaysWithItsOwnerWhileTheServerStarts(t *testing.T) {
	d, _ := newDomain("rollcall.internal", "")
	upper, lower := serviceOf("Web", "10.0.0.1:80", "10.0.0.3:80"), serviceOf("web", "10.0.0.2:80")
	z := d.newZone(registrytest.Unsettled(upper), &zone{owners: map[string]string{"web": "web"}})
	z = d.newZone(registrytest.Settled(upper, lower), z)
	if a := ask(t, z, question("web.rollcall.internal.", dns.TypeA), requester{}); !slices.Equal(records(a.Answer), []string{"10.0.0.2"}) {
		t.Errorf("got %v", a)
	}
}

func TestOwnersOfNamesAreStoredWhenTheyChange(t *testing.T) {
	s, _ := newServer(t, Options{})
	var stored []string
	s.Store = func(owners map[string]string) { stored = append(stored, fmt.Sprint(owners)) }
	for _, list := range [][]registry.Service{{serviceOf("web", "10.0.0.1:80")}, {serviceOf("web", "10.0.0.2:80")}, {serviceOf("Api", "10.0.0.1:80"), serviceOf("web", "10.0.0.2:80")}} {
		s.rebuildZone(registrytest.Settled(list...))
	}
	if want := []string{"map[web:web]", "map[api:Api web:web]"}; !slices.Equal(stored, want) {
		t.Errorf("stored were %q, want %q", stored, want)
	}
}
