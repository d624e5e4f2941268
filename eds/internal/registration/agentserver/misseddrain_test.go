package agentserver

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestDrainMissesAContainerWhileAnotherRegistrationServesItsAddress(t *testing.T) {
	withFixture(t, func(r *fixture) {
		running := r.entry(agentproto.Running, "a")
		own, _ := fleet.Decode(running.Meta)
		if _, _, err := r.store.Put(regstore.Request{Member: own, By: fleet.Registered{By: machine.String()}}); err != nil {
			t.Fatal(err)
		}
		labels := own
		labels.Endpoint.Tags = map[string]string{agentproto.TagContainer: "shop-1", agentproto.TagMachine: "web-1"}
		running.Meta, _ = fleet.Encode(labels)
		a, disconnect := r.agent()
		defer disconnect()
		r.hear(a, running)
		synctest.Wait()

		byName := func(name string) override.Key { return override.Key{Service: "shop", Endpoint: name} }
		byMachine := func(name string) override.Key {
			return override.Selection{override.WithTag + agentproto.TagMachine: name}.Key()
		}
		for name, c := range map[string]struct {
			key                override.Key
			state              override.State
			isServed, isMissed bool
		}{
			"by its name":                  {byName("shop-1@web-1"), override.Drain, true, true},
			"by its machine":               {byMachine("web-1"), override.Drain, true, true},
			"of another container":         {byName("shop-2@web-1"), override.Drain, true, false},
			"of another machine":           {byMachine("web-2"), override.Drain, true, false},
			"that is a force":              {byName("shop-1@web-1"), override.Force, true, false},
			"whose address is drained too": {byName("shop-1@web-1"), override.Drain, false, false},
		} {
			endpoints := []*registry.Endpoint{{Endpoint: own.Endpoint, Served: c.isServed}}
			snap := &registry.Snapshot{Services: []*registry.Service{{Name: "shop", Endpoints: endpoints}}}
			advice := r.DescribeMissedContainer(snap, override.Override{Key: c.key, State: c.state})
			if strings.HasSuffix(advice, "rollcall drain shop "+address.String()) != c.isMissed {
				t.Errorf("a drain %s gets the advice %q", name, advice)
			}
		}
	})
}
