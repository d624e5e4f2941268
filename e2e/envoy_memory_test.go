package e2e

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

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// checkMemoryLimit checks that rollcall envoy run limits Envoy's heap if, and only if, the callers are outsiders.
func checkMemoryLimit(t *testing.T, f *frontProxy) {
	stats := mustFunc(localfleet.NewAPI(f.Addresses.Admin).
		Expect(t.Context(), http.StatusOK, http.MethodGet, "/stats?filter=overload", ""))(t)
	if hasLimit := strings.Contains(stats, "reset_high_memory_stream.active"); hasLimit != (f.kind == httpsListener) {
		t.Errorf("Envoy has these statistics of its limits:\n%s", stats)
	}
}

func TestEnvoyThatIsShortOfMemoryResetsStalledUploadsAndServesOtherCallers(t *testing.T) {
	t.Parallel()
	const memoryLimit, connections, uploadsEach = 128 << 20, 4, 20
	f := &frontProxy{callersOfHTTPS: newHarness(t).https(), kind: httpsListener, app: newProxiedApp(t)}
	f.eds()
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
		mustFunc(readProxiedResponse(client.Get(f.appURL())))(t).received(t) // This opens the connection.
		for range uploadsEach {
			body := io.LimitReader(countingZeros{&sent}, 64<<20)
			req := mustFunc(http.NewRequestWithContext(ctx, http.MethodPost, f.appURL()+"/never", body))(t)
			uploads.Go(func() {
				_, _ = readProxiedResponse(client.Do(req))
				reset.Add(1)
			})
		}
		awaitStall(t, &sent) // All connections at once could exceed the whole limit between two of Envoy's checks.
		f.exchange(t, getApp).received(t)
	}
	f.eventually("Envoy frees memory", func(context.Context) error {
		f.exchange(t, getApp).received(t)
		if used := f.envoyMemory(t); reset.Load() == 0 || used > memoryLimit {
			return fmt.Errorf("it has reset %d uploads, and uses %d MiB", reset.Load(), used>>20)
		}
		return nil
	})

	// Memory that Envoy has freed must not count against later uploads.
	cancel()
	uploads.Wait()
	f.eventually("the heap is below the limit", func(ctx context.Context) error {
		const path = "/stats?filter=reset_high_memory_stream.scale_percent"
		stats, err := localfleet.NewAPI(f.Addresses.Admin).Expect(ctx, http.StatusOK, http.MethodGet, path, "")
		if err == nil && !strings.HasSuffix(strings.TrimSpace(stats), ": 0") {
			err = fmt.Errorf("the statistic is %s", stats)
		}
		return err
	})
	const size = 64 << 20
	body := io.LimitReader(countingZeros{&sent}, size)
	if got := mustFunc(readProxiedResponse(f.http2Client(t).Post(f.appURL(), "", body)))(t).received(t); got.BodySize != size {
		t.Errorf("%d of %d bytes arrived", got.BodySize, size)
	}
}

// startEnvoyWithMemoryLimit starts the Envoy that rollcall envoy run would start on a machine with so many bytes.
func (f *frontProxy) startEnvoyWithMemoryLimit(bytes uint64) {
	f.t.Helper()
	f.issue(appHost)
	files := filepath.Join(f.live(), appHost)
	bootstrap := mustFunc(envoy.Bootstrap(envoy.Options{
		API: envoy.DeltaADS, Dynamic: true, EDS: []string{f.Addresses.XDS}, MemoryLimit: bytes,
		Listener: netip.MustParseAddrPort(f.Addresses.Listener), Admin: netip.MustParseAddrPort(f.Addresses.Admin),
		HTTPS: &envoy.HTTPS{Certificates: []envoy.Certificate{{
			Names: []string{appHost}, Chain: filepath.Join(files, "fullchain.pem"), Key: filepath.Join(files, "privkey.pem"),
		}}},
	}))(f.t)
	file := filepath.Join(f.t.TempDir(), "bootstrap.yaml")
	must(f.t, 0, os.WriteFile(file, bootstrap, 0o600))
	f.envoyWithBootstrap(file)
}
