package upgrade

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// stopAllGracefully stops the endpoints one by one under load, and checks that only the remaining one is served.
func stopAllGracefully(f *mixed.Fleet, remaining mixed.Endpoint, endpoints []mixed.Endpoint) {
	f.T.Helper()
	f.WithoutFailedRequests(func() {
		for _, e := range endpoints {
			e.Deregister()
		}
	})
	f.AwaitAllServe(remaining)
}

// A server learns of the registrations that precede it by anti-entropy, and of later ones as they are made.
func TestRegistrationsReplicateBetweenServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		remaining := f.JoinByGossip(first)
		endpoints := []mixed.Endpoint{registerByHTTP(f, f.APIs[0]), registerByConsul(f, f.APIs[0])}
		f.StartServer(1, second)
		f.StartEnvoys(append(endpoints, remaining)...)

		for _, api := range f.APIs {
			endpoints = append(endpoints, registerByHTTP(f, api), registerByConsul(f, api))
		}
		endpoints = append(endpoints, f.JoinByGossip(first), f.JoinByGossip(second))
		f.AwaitAllServe(append(endpoints, remaining)...)

		stopAllGracefully(f, remaining, endpoints)
	})
}

// The agents start while there is only one server, so both orders together cover every pairing of agent and server.
func TestAgentsOfTwoVersionsRegisterAtServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		remaining := f.JoinByGossip(second)
		agents := []mixed.Agent{f.StartAgent(first), f.StartAgent(second)}
		f.StartServer(1, second)
		f.StartEnvoys(remaining)

		var endpoints []mixed.Endpoint
		for _, agent := range agents {
			endpoints = append(endpoints, f.StartContainer(agent), registerByHTTP(f, agent.API), registerByConsul(f, agent.API))
		}
		f.AwaitAllServe(append(endpoints, remaining)...)

		stopAllGracefully(f, remaining, endpoints)
	})
}

func TestOverridesReplicateBetweenServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		a, b, listed := f.JoinByGossip(first), f.JoinByGossip(second), mixed.Endpoint{Upstream: f.AddUnregisteredApp()}
		service := "/edsservice/" + f.Service
		hostA, hostB := service+"/hosts/"+localfleet.LoopbackAddr(a.Port), service+"/hosts/"+localfleet.LoopbackAddr(b.Port)
		f.Eventually("the first server knows both upstreams", func(ctx context.Context) error {
			s, err := f.API.Service(ctx, f.Service)
			if err == nil && len(s.Hosts) != 2 {
				err = fmt.Errorf("the endpoints are %+v", s.Hosts)
			}
			return err
		})

		// The second server receives these overrides by anti-entropy when it joins.
		f.RequestAt(f.APIs[0], http.MethodPatch, hostA, `{"state":"drain","reason":"disk","expires_in":"1h"}`)
		f.RequestAt(f.APIs[0], http.MethodPatch, service, `{"lb_policy":"least_request","warmup":"1s","aperture":5}`)
		f.StartServer(1, second)
		f.AwaitSameOverrides(2)
		f.StartEnvoys(b)

		// Each server then changes an override that the other one made.
		f.WithoutFailedRequests(func() {
			f.RequestAt(f.APIs[1], http.MethodPatch, hostA, `{"state":null,"tags":{"version":"2"}}`)
			f.AwaitAllServe(a, b) // Two overrides can reach the other server in either order.
			f.RequestAt(f.APIs[1], http.MethodPatch, hostB, `{"state":"drain"}`)
			f.AwaitSameOverrides(3)
			f.AwaitAllServe(a)

			f.RequestAt(f.APIs[0], http.MethodPatch, hostB, `{"state":null}`)
			f.AwaitSameOverrides(2)
			f.AwaitAllServe(a, b)

			f.RequestAt(f.APIs[1], http.MethodPut, service, localfleet.HostList(listed.Port))
			f.AwaitSameOverrides(3)
			f.AwaitAllServe(listed)
		})
	})
}
