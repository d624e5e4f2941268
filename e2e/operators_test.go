package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// send sends a request with these headers, and returns the ETag and the body of the answer. The
// test fails unless the status is want.
func (h *harness) send(want int, method, path, body string, headers ...string) (etag, answer string) {
	h.t.Helper()
	req := mustFunc(http.NewRequestWithContext(testContext(h.t, waitTimeout), method, "http://"+h.Addresses.HTTP+path, strings.NewReader(body)))(h.t)
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp := mustFunc(http.DefaultClient.Do(req))(h.t)
	defer resp.Body.Close()
	got := mustFunc(io.ReadAll(resp.Body))(h.t)
	if resp.StatusCode != want {
		h.t.Fatalf("%s %s %s: status %d, want %d: %s", method, path, body, resp.StatusCode, want, got)
	}
	return resp.Header.Get("ETag"), string(got)
}

// override sends a request about the override for a host of the fleet's service, and returns the
// ETag of the answer.
func (h *harness) override(want int, method, host, body string, headers ...string) string {
	h.t.Helper()
	headers = append([]string{"Content-Type", "application/merge-patch+json"}, headers...)
	etag, _ := h.send(want, method, "/edsservice/"+h.Service+"/hosts/"+host, body, headers...)
	return etag
}

func local(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// awaitWeight waits until Envoy has the host on u's port with this weight.
func (h *harness) awaitWeight(u *localfleet.Upstream, weight int) {
	h.t.Helper()
	h.eventually("the weight in envoy", func(ctx context.Context) error {
		var dump struct {
			Clusters []struct {
				Name  string `json:"name"`
				Hosts []struct {
					Weight  int `json:"weight"`
					Address struct {
						Socket struct {
							Port int `json:"port_value"`
						} `json:"socket_address"`
					} `json:"address"`
				} `json:"host_statuses"`
			} `json:"cluster_statuses"`
		}
		if err := localfleet.NewAPI(h.Addresses.Admin).Get(ctx, "/clusters?format=json", &dump); err != nil {
			return err
		}
		for _, c := range dump.Clusters {
			for _, host := range c.Hosts {
				if c.Name == localfleet.Backend && host.Address.Socket.Port == u.Port && host.Weight == weight {
					return nil
				}
			}
		}
		return fmt.Errorf("no host on port %d with weight %d", u.Port, weight)
	})
}
