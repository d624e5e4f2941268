package envoyrun

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestOnlyAVersionAboveZeroShowsThatEnvoyWasConfigured(t *testing.T) {
	const configured = "cluster.cart.version: 0\ncluster.shop.version: 17\n"
	for name, c := range map[string]struct {
		status   int
		stats    string
		isCutOff bool
		want     bool
	}{
		"configured":         {status: http.StatusOK, stats: configured, want: true},
		"waiting":            {status: http.StatusOK, stats: "cluster_manager.cds.version: 0\n"},
		"a part of the list": {status: http.StatusOK, stats: configured, isCutOff: true, want: true},
		"an error":           {status: http.StatusServiceUnavailable, stats: "code: 14\n"},
	} {
		admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.isCutOff {
				w.Header().Set("Content-Length", "1000")
			}
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.stats)
		}))
		if got := hasReceivedConfig(t.Context(), admin.Listener.Addr().String()); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
		admin.Close()
	}
}
