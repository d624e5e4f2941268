package api

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// runContainers makes these containers of the service web, on the machine m1, the fleet's only members. The first has
// port 1, the second port 2 and so on. An empty name leaves a port free.
func (r *rig) runContainers(names ...string) {
	r.registry.members = nil
	for i, name := range names {
		if name == "" {
			continue
		}
		m := upstream()
		m.ID, m.Service, m.Registered = uuid.UUID{byte(i + 1)}, "web", fleet.Registered{By: "m1", Watched: true}
		m.Endpoint.Addr = netip.AddrPortFrom(m.Endpoint.Addr.Addr(), uint16(i+1))
		m.Endpoint.Tags = map[string]string{"container": name, "machine": "m1"}
		r.registry.members = append(r.registry.members, m)
	}
}

func TestOverrideForAnUnknownContainerGetsOneWarningAndIsListedAsUnmatched(t *testing.T) {
	for name, tt := range map[string]struct {
		container string
		isSettled bool
		warning   string
		unmatched []string
	}{
		"it is running":             {"blue@m1", true, "stays out of service", nil},
		"it is unknown":             {"gone@m1", true, "has no container gone@m1", []string{"gone@m1"}},
		"it looks like an address":  {"[80::1%25et@0]:8", true, "has no container [80::1%et@0]:8", []string{"[80::1%et@0]:8"}},
		"the server is not settled": {"gone@m1", false, "stays out of service", nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.runContainers("blue", "green")
			r.registry.settled = tt.isSettled
			var written struct{ Warnings []string }
			reply := r.must(http.StatusOK, http.MethodPatch, "/edsservice/web/hosts/"+tt.container, `{"state": "drain"}`)
			if err := json.Unmarshal([]byte(reply.body), &written); err != nil {
				t.Fatal(err)
			}
			if len(written.Warnings) != 1 || !strings.Contains(written.Warnings[0], tt.warning) {
				t.Errorf("the warnings are %q, want one with %q", written.Warnings, tt.warning)
			}
			var list struct{ Overrides []client.Override }
			if err := json.Unmarshal([]byte(r.must(http.StatusOK, http.MethodGet, "/overrides", "").body), &list); err != nil {
				t.Fatal(err)
			}
			if got := list.Overrides[0].Unmatched; !slices.Equal(got, tt.unmatched) {
				t.Errorf("unmatched is %q, want %q", got, tt.unmatched)
			}
		})
	}
}

// A script stops the container when the wait ends, so the wait must cover the container's address.
func TestDrainOfAContainerWaitsUntilClientsHaveRemovedItsAddress(t *testing.T) {
	r := newRig(t)
	r.runContainers("blue", "green")
	r.must(http.StatusOK, http.MethodPatch, "/edsservice/web/hosts/green@m1?wait=acked", `{"state": "drain"}`)
	if q := r.ackQueries[0]; portsOf(q.NotServed) != "2" || len(q.Served) > 0 {
		t.Errorf("the drain waits for %+v, want only the removal of port 2", q)
	}
}
