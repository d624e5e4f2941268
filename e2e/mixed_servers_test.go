package e2e

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// stopAllGracefully stops the endpoints one by one under load, and checks that only the remaining one is served.
func (f *mixedFleet) stopAllGracefully(remaining mixedEndpoint, endpoints []mixedEndpoint) {
	f.t.Helper()
	f.withoutFailedRequests(func() {
		for _, e := range endpoints {
			e.stop()
		}
	})
	f.allServe(remaining)
}

// A server learns of the registrations that precede it by anti-entropy, and of later ones as they are made.
func TestRegistrationsReplicateBetweenServersOfTwoVersions(t *testing.T) {
	t.Parallel()
	inBothOrders(t, func(t *testing.T, first, second string) {
		f := newMixedFleet(t, first)
		remaining := f.joinByGossip(first)
		endpoints := []mixedEndpoint{f.registerByHTTP(f.api[0]), f.registerByConsul(f.api[0])}
		f.startServer(1, second)
		f.startEnvoys(append(endpoints, remaining)...)

		for _, api := range f.api {
			endpoints = append(endpoints, f.registerByHTTP(api), f.registerByConsul(api))
		}
		endpoints = append(endpoints, f.joinByGossip(first), f.joinByGossip(second))
		f.allServe(append(endpoints, remaining)...)

		f.stopAllGracefully(remaining, endpoints)
	})
}

// The agents start while there is only one server, so both orders together cover every pairing of agent and server.
func TestAgentsOfTwoVersionsRegisterAtServersOfTwoVersions(t *testing.T) {
	t.Parallel()
	inBothOrders(t, func(t *testing.T, first, second string) {
		f := newMixedFleet(t, first)
		remaining := f.joinByGossip(second)
		agents := []mixedAgent{f.startAgent(first), f.startAgent(second)}
		f.startServer(1, second)
		f.startEnvoys(remaining)

		var endpoints []mixedEndpoint
		for _, agent := range agents {
			endpoints = append(endpoints, f.startContainer(agent), f.registerByHTTP(agent.api), f.registerByConsul(agent.api))
		}
		f.allServe(append(endpoints, remaining)...)

		f.stopAllGracefully(remaining, endpoints)
	})
}

func TestOverridesReplicateBetweenServersOfTwoVersions(t *testing.T) {
	t.Parallel()
	inBothOrders(t, func(t *testing.T, first, second string) {
		f := newMixedFleet(t, first)
		a, b, listed := f.joinByGossip(first), f.joinByGossip(second), mixedEndpoint{Upstream: f.startApplication()}
		service := "/edsservice/" + f.Service
		hostA, hostB := service+"/hosts/"+localfleet.LoopbackAddr(a.Port), service+"/hosts/"+localfleet.LoopbackAddr(b.Port)
		f.eventually("the first server knows both upstreams", func(ctx context.Context) error {
			s, err := f.API.Service(ctx, f.Service)
			if err == nil && len(s.Hosts) != 2 {
				err = fmt.Errorf("the endpoints are %+v", s.Hosts)
			}
			return err
		})

		// The second server receives these overrides by anti-entropy when it joins.
		f.call(f.api[0], http.MethodPatch, hostA, `{"state":"drain","reason":"disk","expires_in":"1h"}`)
		f.call(f.api[0], http.MethodPatch, service, `{"lb_policy":"least_request","warmup":"1s","aperture":5}`)
		f.startServer(1, second)
		f.sameOverrides(2)
		f.startEnvoys(b)

		// Each server then changes an override that the other one made.
		f.withoutFailedRequests(func() {
			f.call(f.api[1], http.MethodPatch, hostA, `{"state":null,"tags":{"version":"2"}}`)
			f.allServe(a, b) // Two overrides can reach the other server in either order.
			f.call(f.api[1], http.MethodPatch, hostB, `{"state":"drain"}`)
			f.sameOverrides(3)
			f.allServe(a)

			f.call(f.api[0], http.MethodPatch, hostB, `{"state":null}`)
			f.sameOverrides(2)
			f.allServe(a, b)

			f.call(f.api[1], http.MethodPut, service, localfleet.HostList(listed.Port))
			f.sameOverrides(3)
			f.allServe(listed)
		})
	})
}

// sameOverrides waits until both servers list the same overrides, and checks their number.
func (f *mixedFleet) sameOverrides(want int) {
	f.t.Helper()
	f.eventually("both servers list the same overrides", func(ctx context.Context) error {
		var lists [2]struct {
			Overrides []client.Override `json:"overrides"`
		}
		for i, api := range f.api {
			if err := api.Get(ctx, "/overrides", &lists[i]); err != nil {
				return err
			}
		}
		if len(lists[0].Overrides) != want || !reflect.DeepEqual(lists[0], lists[1]) {
			return fmt.Errorf("want %d on each, got %+v and %+v", want, lists[0].Overrides, lists[1].Overrides)
		}
		return nil
	})
}
