package e2e

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The servers run one at a time, which separates them as a partition would. The results are those of last-writer-wins,
// which both versions must reach. Where only the current version knows better, it is enough that the servers agree.
func TestServersOfTwoVersionsAgreeAfterConflictingWrites(t *testing.T) {
	t.Parallel()
	inBothOrders(t, func(t *testing.T, first, second string) {
		f := newMixedFleet(t, first)
		f.startServer(1, second)
		var deleted, updated, moved, reloaded, drained, contested int
		for _, port := range []*int{&deleted, &updated, &moved, &reloaded, &drained, &contested} {
			*port = f.startApplication().Port
		}
		path := func(port int) string { return faults.RegistrationPath(f.Service, localfleet.LoopbackAddr(port)) }
		put := func(server, port int, body string) { f.call(f.api[server], http.MethodPut, path(port), body) }
		deregister := func(server, port int, body string) {
			mustFunc(f.api[server].Expect(testContext(t, waitTimeout), http.StatusNoContent, http.MethodDelete, path(port), body))(t)
		}
		drain := "/edsservice/" + f.Service + "/hosts/" + localfleet.LoopbackAddr(drained)
		for _, port := range []int{deleted, updated, moved, reloaded, drained, contested} {
			put(0, port, `{"instance":"old"}`)
		}
		f.call(f.api[0], http.MethodPatch, drain, `{"state":"drain"}`)
		f.sameWeights(map[int]uint32{deleted: 1, updated: 1, moved: 1, reloaded: 1, contested: 1})

		f.stopServer(1)
		deregister(0, deleted, "")
		deregister(0, moved, `{"instance":"old"}`)
		put(0, updated, `{"instance":"old","weight":2}`)
		put(0, reloaded, `{"instance":"new","weight":4}`)
		put(0, contested, `{"instance":"new"}`)
		f.call(f.api[0], http.MethodPatch, drain, `{"state":"exclude"}`)
		f.stopServer(0)
		f.resumeServer(1, second)
		put(1, updated, `{"instance":"old","weight":3}`)
		put(1, moved, `{"instance":"new","weight":5}`)
		deregister(1, contested, `{"instance":"old"}`)
		f.call(f.api[1], http.MethodPatch, drain, `{"state":"drain"}`)
		f.resumeServer(0, first)
		f.ready(1)
		want := map[int]uint32{updated: 3, moved: 5, reloaded: 4}
		f.sameWeights(want, contested)
		f.sameOverrides(1)

		// Each version also has to read the other's database.
		f.stopServer(0)
		f.stopServer(1)
		f.resumeServer(0, second)
		f.resumeServer(1, first)
		f.sameWeights(want, contested)
		f.sameOverrides(1)
	})
}

func (f *mixedFleet) stopServer(i int) {
	f.t.Helper()
	must(f.t, 0, f.eds[i].Signal(syscall.SIGTERM))
	must(f.t, 0, f.eds[i].Wait(testContext(f.t, waitTimeout)))
}

// resumeServer starts the i-th server on its data directory, and waits until it accepts requests. It does not wait for
// readiness, which a server delays while it cannot reach the other one.
func (f *mixedFleet) resumeServer(i int, rollcall string) {
	f.t.Helper()
	f.Binary = rollcall
	f.start(i)
	f.eventually("the server accepts requests", func(ctx context.Context) error {
		_, err := f.api[i].Expect(ctx, http.StatusOK, http.MethodGet, "/overrides", "")
		return err
	})
}

// sameWeights waits until both servers serve the same ports with the same weights, and these are the wanted ones. The
// ports in either may be served or not.
func (f *mixedFleet) sameWeights(want map[int]uint32, either ...int) {
	f.t.Helper()
	f.eventually("both servers serve the expected endpoints", func(ctx context.Context) error {
		got := [2]map[int]uint32{{}, {}}
		for i, api := range f.api {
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
