package routing

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// checkMemoryLimit checks that rollcall envoy run limits Envoy's heap if, and only if, the callers are outsiders.
func checkMemoryLimit(t *testing.T, f *frontProxy) {
	stats := must.Get(localfleet.NewAPI(f.Addresses.Admin).
		Expect(t.Context(), http.StatusOK, http.MethodGet, "/stats?filter=overload", ""))(t)
	if hasLimit := strings.Contains(stats, "reset_high_memory_stream.active"); hasLimit != (f.kind == httpsListener) {
		t.Errorf("Envoy has these statistics of its limits:\n%s", stats)
	}
}

func TestEnvoyThatIsShortOfMemoryResetsStalledUploadsAndServesOtherCallers(t *testing.T) {
	harness.Parallel(t)
	const memoryLimit, connections, uploadsEach = 128 << 20, 4, 20
	f := &frontProxy{HTTPS: harness.New(t).NewHTTPS(), kind: httpsListener, app: newProxiedApp(t)}
	f.AddEDS()
	f.register(appHost)
	f.startEnvoyWithMemoryLimit(memoryLimit)
	f.awaitHost(appHost)

	ctx, cancel := context.WithCancel(t.Context())
	var uploads sync.WaitGroup
	defer uploads.Wait()
	defer cancel()
	var sent, reset atomic.Int64
	for range connections {
		client := f.http2Client(t)
		requestSeenByApp(must.Get(harness.ReadResponse(client.Get(f.appURL())))(t), t) // This opens the connection.
		for range uploadsEach {
			body := io.LimitReader(countingZeros{&sent}, 64<<20)
			req := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, f.appURL()+"/never", body))(t)
			uploads.Go(func() {
				_, _ = harness.ReadResponse(client.Do(req))
				reset.Add(1)
			})
		}
		awaitStall(t, &sent) // All connections at once could exceed the whole limit between two of Envoy's checks.
		requestSeenByApp(f.exchange(t, getApp), t)
	}
	f.Eventually("Envoy frees memory", func(context.Context) error {
		requestSeenByApp(f.exchange(t, getApp), t)
		if used := f.envoyMemory(t); reset.Load() == 0 || used > memoryLimit {
			return fmt.Errorf("it has reset %d uploads, and uses %d MiB", reset.Load(), used>>20)
		}
		return nil
	})

	// Memory that Envoy has freed must not count against later uploads.
	cancel()
	uploads.Wait()
	f.Eventually("the heap is below the limit", func(ctx context.Context) error {
		const path = "/stats?filter=reset_high_memory_stream.scale_percent"
		stats, err := localfleet.NewAPI(f.Addresses.Admin).Expect(ctx, http.StatusOK, http.MethodGet, path, "")
		if err == nil && !strings.HasSuffix(strings.TrimSpace(stats), ": 0") {
			err = fmt.Errorf("the statistic is %s", stats)
		}
		return err
	})
	const size = 64 << 20
	body := io.LimitReader(countingZeros{&sent}, size)
	if got := requestSeenByApp(must.Get(harness.ReadResponse(f.http2Client(t).Post(f.appURL(), "", body)))(t), t); got.BodySize != size {
		t.Errorf("%d of %d bytes arrived", got.BodySize, size)
	}
}

// startEnvoyWithMemoryLimit starts the Envoy that rollcall envoy run would start on a machine with so many bytes.
func (f *frontProxy) startEnvoyWithMemoryLimit(bytes uint64) {
	f.T.Helper()
	f.Issue(appHost)
	files := filepath.Join(f.LiveDir(), appHost)
	bootstrap := must.Get(envoy.Bootstrap(envoy.Options{
		API: envoy.DeltaADS, Dynamic: true, EDS: []string{f.Addresses.XDS}, MemoryLimit: bytes,
		Listener: netip.MustParseAddrPort(f.Addresses.Listener), Admin: netip.MustParseAddrPort(f.Addresses.Admin),
		HTTPS: &envoy.HTTPS{Certificates: []envoy.Certificate{{
			Names: []string{appHost}, Chain: filepath.Join(files, "fullchain.pem"), Key: filepath.Join(files, "privkey.pem"),
		}}},
	}))(f.T)
	file := filepath.Join(f.T.TempDir(), "bootstrap.yaml")
	must.NoError(f.T, os.WriteFile(file, bootstrap, 0o600))
	f.AddEnvoyWithBootstrap(file)
}
