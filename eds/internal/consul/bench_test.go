package consul

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
)

// BenchmarkChange is the time from a change until each reader that waits for it has its answer.
func BenchmarkChange(b *testing.B) {
	for _, size := range []struct{ readers, endpoints int }{{1, 10}, {1, 1000}, {100, 100}, {1000, 10}} {
		b.Run(fmt.Sprintf("readers=%d/endpoints=%d", size.readers, size.endpoints), func(b *testing.B) {
			var snap atomic.Pointer[registry.Snapshot]
			snap.Store(registrytest.Settled(registrytest.LargeService(size.endpoints, 1)))
			s := New(Options{
				Snapshot:   snap.Load,
				Datacenter: "rollcall",
				Agent:      noAgent{http.NotFoundHandler()},
				OnAck:      func() {},
				Refused:    func(string) {},
			})
			go s.Run(b.Context())
			server := httptest.NewServer(middleware.New(s, middleware.Options{Logger: slog.New(slog.DiscardHandler)}))
			defer server.Close()
			client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: size.readers}}
			answered := make(chan error, size.readers)
			path := server.URL + "/v1/health/service/crowd?passing&index="
			for i := range b.N + 1 {
				b.StopTimer()
				_, e := s.versions.lookup(listKey{service: "crowd"})
				for range size.readers {
					go func() { answered <- read(b.Context(), client, path+fmt.Sprint(e.index)) }()
				}
				for s.BlockingQueries() < size.readers {
					time.Sleep(time.Millisecond) // This paces the poll.
				}
				next := registrytest.Settled(registrytest.LargeService(size.endpoints, uint32(i+2)))
				if i > 0 {
					b.StartTimer()
				}
				snap.Store(next)
				s.Update(next)
				for range size.readers {
					if err := <-answered; err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}

func read(ctx context.Context, client *http.Client, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}
