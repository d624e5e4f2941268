package decide

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// BenchmarkPreview measures a dry run of draining one of 10,000 endpoints that a client subscribes to, without the HTTP
// request. The part that blocks the loop is also reported separately.
func BenchmarkPreview(b *testing.B) {
	store := newStore(b, databasetest.New(b))
	const members = 10_000
	c := newLargePool(members)
	discovery := xds.New(xds.Options{})
	l := newLoop(b, Options{Pool: c, Prober: c, Overrides: store,
		Feed: NewFeed(func(s *registry.Snapshot) {
			settled := *s
			settled.Knowledge = registry.Conditions{Settled: true}.Knowledge()
			discovery.Update(&settled)
		})}, c.members)
	l.decide()
	poll := httptest.NewRequest("POST", "/v3/discovery:endpoints", strings.NewReader(`{"node":{"id":"n"},"resource_names":["myservice"]}`))
	discovery.ServeRESTv3(httptest.NewRecorder(), poll)
	drained := []override.Override{{Service: "myservice", Endpoint: c.members[5].ID.String(), State: override.Drain}}
	copying := time.Duration(0)
	b.ReportAllocs()
	for b.Loop() {
		start := time.Now()
		f := l.fork()
		copying += time.Since(start)
		f.input.Now, f.input.Overrides = time.Now(), drained
		after, _ := f.registry.Decide(f.input)
		service, _ := after.Find("myservice")
		if version, clients := discovery.Preview(service); clients != 1 || !strings.HasPrefix(version, "1-9999-") {
			b.Fatalf("version %q for %d clients", version, clients)
		}
	}
	b.ReportMetric(float64(copying.Microseconds())/float64(b.N), "loop-µs/op")
}
