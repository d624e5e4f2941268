package api

import (
	"fmt"
	"io"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// tenThousandMembers makes members of 1,000 services with 10 endpoints each.
func tenThousandMembers() []*fleet.Member {
	var members []*fleet.Member
	for i := range 10_000 {
		m := upstream()
		m.ID, m.Service = uuid.UUID{9, byte(i >> 8), byte(i)}, fmt.Sprintf("service-%04d", i%1000)
		m.Endpoint.Addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 8080)
		members = append(members, m)
	}
	return members
}

// BenchmarkAllServices asks for 10,000 endpoints.
func BenchmarkAllServices(b *testing.B) {
	r := newRig(b)
	r.registry.members = tenThousandMembers()
	r.registry.stale = r.registry.Snapshot()
	handler := middleware.New(New(r.opts), middleware.Options{Logger: r.opts.Logger})
	for _, path := range []string{"/edsservice", "/prometheus/sd"} {
		for _, accepts := range []string{"", "gzip"} {
			b.Run(path+" accepts "+accepts, func(b *testing.B) {
				for b.Loop() {
					req := httptest.NewRequestWithContext(b.Context(), "GET", "http://localhost"+path, nil)
					req.Header.Set("Accept-Encoding", accepts)
					w := httptest.NewRecorder()
					handler.ServeHTTP(w, req)
					n, _ := io.Copy(io.Discard, w.Body)
					b.ReportMetric(float64(n), "bytes")
				}
			})
		}
	}
}
