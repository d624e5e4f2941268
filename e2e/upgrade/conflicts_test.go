package upgrade

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The servers run one at a time, which separates them as a partition would. The results are those of last-writer-wins,
// which both versions must reach. Where only the current version knows better, it is enough that the servers agree.
func TestServersOfTwoVersionsAgreeAfterConflictingWrites(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		f.StartServer(1, second)
		var deleted, updated, moved, reloaded, drained, contested int
		for _, port := range []*int{&deleted, &updated, &moved, &reloaded, &drained, &contested} {
			*port = f.AddUnregisteredApp().Port
		}
		path := func(port int) string { return scenarios.RegistrationPath(f.Service, localfleet.LoopbackAddr(port)) }
		put := func(server, port int, body string) { f.RequestAt(f.APIs[server], http.MethodPut, path(port), body) }
		deregister := func(server, port int, body string) {
			must.Get(f.APIs[server].Expect(harness.Context(t), http.StatusNoContent, http.MethodDelete, path(port), body))(t)
		}
		drain := "/edsservice/" + f.Service + "/hosts/" + localfleet.LoopbackAddr(drained)
		for _, port := range []int{deleted, updated, moved, reloaded, drained, contested} {
			put(0, port, `{"instance":"old"}`)
		}
		f.RequestAt(f.APIs[0], http.MethodPatch, drain, `{"state":"drain"}`)
		sameWeights(f, map[int]uint32{deleted: 1, updated: 1, moved: 1, reloaded: 1, contested: 1})

		stopServer(f, 1)
		deregister(0, deleted, "")
		deregister(0, moved, `{"instance":"old"}`)
		put(0, updated, `{"instance":"old","weight":2}`)
		put(0, reloaded, `{"instance":"new","weight":4}`)
		put(0, contested, `{"instance":"new"}`)
		f.RequestAt(f.APIs[0], http.MethodPatch, drain, `{"state":"exclude"}`)
		stopServer(f, 0)
		resumeServer(f, 1, second)
		put(1, updated, `{"instance":"old","weight":3}`)
		put(1, moved, `{"instance":"new","weight":5}`)
		deregister(1, contested, `{"instance":"old"}`)
		f.RequestAt(f.APIs[1], http.MethodPatch, drain, `{"state":"drain"}`)
		resumeServer(f, 0, first)
		f.AwaitReady(1)
		want := map[int]uint32{updated: 3, moved: 5, reloaded: 4}
		sameWeights(f, want, contested)
		f.AwaitSameOverrides(1)

		// Each version also has to read the other's database.
		stopServer(f, 0)
		stopServer(f, 1)
		resumeServer(f, 0, second)
		resumeServer(f, 1, first)
		sameWeights(f, want, contested)
		f.AwaitSameOverrides(1)
	})
}

func stopServer(f *mixed.Fleet, i int) {
	f.T.Helper()
	must.NoError(f.T, f.Servers[i].Signal(syscall.SIGTERM))
	must.NoError(f.T, f.Servers[i].Wait(harness.Context(f.T)))
}

// resumeServer starts the i-th server on its data directory, and waits until it accepts requests. It does not wait for
// readiness, which a server delays while it cannot reach the other one.
func resumeServer(f *mixed.Fleet, i int, rollcall string) {
	f.T.Helper()
	f.Binary = rollcall
	f.Start(i)
	f.Eventually("the server accepts requests", func(ctx context.Context) error {
		_, err := f.APIs[i].Expect(ctx, http.StatusOK, http.MethodGet, "/overrides", "")
		return err
	})
}

// sameWeights waits until both servers serve the same ports with the same weights, and these are the wanted ones. The
// ports in either may be served or not.
func sameWeights(f *mixed.Fleet, want map[int]uint32, either ...int) {
	f.T.Helper()
	f.Eventually("both servers serve the expected endpoints", func(ctx context.Context) error {
		got := [2]map[int]uint32{{}, {}}
		for i, api := range f.APIs {
			var service client.Service
			if err := api.Get(ctx, "/edsservice/"+f.Service, &service); err != nil {
				return err
			}
			for _, host := range service.Hosts {
				if host.Served {
					got[i][int(host.Port)] = host.Tags.Weight
				}
			}
		}
		if !maps.Equal(got[0], got[1]) {
			return fmt.Errorf("the servers serve %v and %v", got[0], got[1])
		}
		for _, port := range either {
			delete(got[0], port)
		}
		if !maps.Equal(got[0], want) {
			return fmt.Errorf("the servers serve %v, want %v", got[0], want)
		}
		return nil
	})
}
