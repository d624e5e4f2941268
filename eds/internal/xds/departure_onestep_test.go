package xds

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// subscribeWithOneStep subscribes to web like an Envoy that needs no first step. version is what the client already has, or "".
func subscribeWithOneStep(t *testing.T, c subscriber, version string) {
	t.Helper()
	metadata, err := structpb.NewStruct(map[string]any{"rollcall": map[string]any{"one_step": true}})
	must(t, err)
	node, names := &corev3.Node{Id: "one-step", Metadata: metadata}, []string{"web"}
	switch c := c.(type) {
	case *sotwClient:
		c.names = names
		c.send(&discoveryv3.DiscoveryRequest{Node: node, ResourceNames: names, VersionInfo: version})
	case *deltaClient:
		req := &discoveryv3.DeltaDiscoveryRequest{Node: node, ResourceNamesSubscribe: names}
		if version != "" {
			req.InitialResourceVersions = map[string]string{"web": version}
		}
		c.send(req)
	}
}

// drainOfHostA returns the snapshots before and during the drain of an application, whose endpoint lingers.
func drainOfHostA() (before, during *registry.Snapshot) {
	app := &fleet.Member{
		ID: uuid.UUID{7}, Role: fleet.RoleUpstream, Service: "web", Liveness: fleet.Alive,
		Endpoint: fleet.Endpoint{Health: fleet.Draining}, Probe: fleet.Probe{OnBehalf: true},
	}
	both := service("web", hostA, hostB)
	both.Endpoints[0].ID = app.ID
	during = settled(service("web", hostB))
	during.Members = []*fleet.Member{app}
	return settled(both), during
}

func TestOnlyAClientThatDeclaresOneStepSkipsTheUnhealthyStep(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		one, two := open(), open()
		subscribeWithOneStep(t, one, "")
		two.subscribe("web")
		for _, c := range []subscriber{one, two} {
			c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		}
		s.Update(settled(service("web", hostB)))
		one.ack(next(t, one, "2", "web: "+hostB))
		two.ack(next(t, two, "2", "web: "+hostA+" leaves, "+hostB))
		next(t, two, "3", "web: "+hostB)
		s.awaitAssignment(t, "web", hostB)
		s.Update(settled(service("web", hostB, hostC)))
		next(t, one, "3", "web: "+hostB+", "+hostC) // Nonce 3 proves that the end of the departure sent nothing.
	})
}

func TestRemovalInOneStepIsCompleteOnlyOnceItIsAcknowledged(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		status := func() ledger.AckStatus {
			return s.ledger.ServiceAcks("web").StatusAt(registrytest.Endpoint(hostA).Addr)
		}
		s.Update(settled(service("web", hostA, hostB)))
		c := open()
		subscribeWithOneStep(t, c, "")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.Update(settled(service("web", hostB)))
		removal := next(t, c, "2", "web: "+hostB)
		if got := status(); got.Acked() || got.Removed {
			t.Errorf("before the ACK, the status is %+v", got)
		}
		c.ack(removal)
		s.eventually(t, "the removal is complete", func(ledger.Client) bool {
			got := status()
			return got.Removed && got.Acked()
		})
	})
}

func TestReconnectingClientThatDeclaresOneStepIsSentNoRemovedEndpoints(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		c := open()
		subscribeWithOneStep(t, c, "1-0000000000000000")
		next(t, c, "1", "web: "+hostB)
	})
}

func TestDrainingEndpointLingersForAClientThatDeclaresOneStep(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		before, during := drainOfHostA()
		s.Update(before)
		c := open()
		subscribeWithOneStep(t, c, "")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.Update(during)
		c.ack(next(t, c, "2", "web: "+hostA+" leaves, "+hostB))
		s.StopLingering(loadstats.DrainingEndpoint{Service: "web", Addr: registrytest.Endpoint(hostA).Addr})
		next(t, c, "3", "web: "+hostB)
	})
}

func TestPollerThatDeclaresOneStepIsSentOnlyLingeringEndpointsAsUnhealthy(t *testing.T) {
	before, drain := drainOfHostA()
	for want, after := range map[string]*registry.Snapshot{
		"web: " + hostB:                       settled(service("web", hostB)),
		"web: " + hostA + " leaves, " + hostB: drain,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := New(Options{})
			poll := func(version string) (newVersion, lines string) {
				w := post(s.ServeRESTv3, fmt.Sprintf(`{"version_info": %q, "resource_names": ["web"],
					"node": {"id": "one-step", "metadata": {"rollcall": {"one_step": true}}}}`, version))
				if w.Code == http.StatusNotModified {
					return version, ""
				}
				return pollResult(t, w)
			}
			s.Update(before)
			version, _ := poll("")
			s.Update(after)
			version, got := poll(version)
			if got != want {
				t.Errorf("the answer is %q, want %q", got, want)
			}
			if _, got := poll(version); got != "" {
				t.Errorf("%q is followed by %q, want no further update", want, got)
			}
			if status := s.ledger.ServiceAcks("web").StatusAt(registrytest.Endpoint(hostA).Addr); !status.Acked() {
				t.Errorf("after %q, the status is %+v, want it acknowledged", want, status)
			}
		})
	}
}
