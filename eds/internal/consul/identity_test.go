package consul

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestEachNodeHasItsOwnIDInEveryAnswerOfEveryServer(t *testing.T) {
	idByNode, nodeByID := make(map[string]string), make(map[string]string)
	record := func(node, id string) {
		if uuid.Validate(id) != nil {
			t.Errorf("node %s has the ID %q, want a UUID", node, id)
		}
		if other, known := idByNode[node]; known && other != id {
			t.Errorf("node %s has the IDs %s and %s", node, other, id)
		}
		idByNode[node], nodeByID[id] = id, node
	}
	for range 2 {
		inBubble(t, 0, func(t *testing.T, r *fixture) {
			r.publish(registrytest.Service("web", "10.0.0.1:80", "10.0.0.1:81", "10.0.0.2:80", "[2001:db8::1]:80"))
			for _, entry := range decodeList[healthEntry](t, r, web) {
				record(entry.Node.Node, entry.Node.ID)
			}
			for _, entry := range decodeList[catalogEntry](t, r, "/v1/catalog/service/web") {
				record(entry.Node, entry.ID)
			}
			for _, entry := range decodeList[node](t, r, "/v1/catalog/nodes") {
				record(entry.Node, entry.ID)
			}
		})
	}
	if len(nodeByID) != 3 {
		t.Errorf("three nodes have the IDs %v", idByNode)
	}
}

func TestOnlyTheLastInstanceWithAnIDIsListedForItsNode(t *testing.T) {
	addrs := []string{"10.0.0.1:80", "10.0.0.1:81", "10.0.0.2:82"}
	for _, oldState := range []string{registry.StateHealthy, registry.StateDead, registry.StateDraining} {
		for old, want := range [][]uint16{{81, 82}, {80, 82}} {
			inBubble(t, 0, func(t *testing.T, r *fixture) {
				r.define(map[string]Definition{addrs[0]: {ID: "web"}, addrs[1]: {ID: "web"}, addrs[2]: {ID: "web"}})
				svc := registrytest.Service("web", addrs...)
				svc.Endpoints[1-old].Started = time.Now()
				svc.Endpoints[old].State, svc.Endpoints[old].Served = oldState, oldState == registry.StateHealthy
				r.publish(svc)
				var ports []uint16
				for _, entry := range decodeList[healthEntry](t, r, web) {
					ports = append(ports, entry.Service.Port)
				}
				if !slices.Equal(ports, want) {
					t.Errorf("the old instance is %s: got the ports %v, want %v", oldState, ports, want)
				}
				if got := decodeList[check](t, r, "/v1/health/state/any"); len(got) != 2 {
					t.Errorf("the old instance is %s: got the checks %+v, want two", oldState, got)
				}
			})
		}
	}
}

func TestCatalogListsAServiceOnlyWhileItHasAnInstance(t *testing.T) {
	const names = "/v1/catalog/services?"
	withState := func(state string) registry.Service {
		svc := registrytest.Service("web", "10.0.0.1:80")
		svc.Endpoints[0].State, svc.Endpoints[0].Served = state, state == registry.StateHealthy
		return svc
	}
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		r.define(map[string]Definition{"10.0.0.1:80": {ID: "web"}})
		r.publish(withState(registry.StateHealthy))
		for _, step := range []struct {
			name    string
			service registry.Service
			want    string
		}{
			{"is deregistered and drains", withState(registry.StateDraining), `{}`},
			{"is registered but dead", withState(registry.StateDead), `{"web":[]}`},
			{"has left", withState(registry.StateLeft), `{}`},
			{"is healthy", withState(registry.StateHealthy), `{"web":[]}`},
			{"is forgotten", registrytest.Service("web"), `{}`},
		} {
			watcher := r.begin(t.Context(), someone, withIndex(names, r.get(t.Context(), someone, names).index))
			r.publish(step.service)
			if got := <-watcher; got.body != step.want+"\n" || got.after != 0 {
				t.Errorf("the only instance %s: the watcher got %+v, want %s at once", step.name, got, step.want)
			}
		}
	})
}
