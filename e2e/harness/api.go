package harness

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Request sends a request to the API and fails the test unless its status is want.
func (h *Fleet) Request(want int, method, path, body string) string {
	h.T.Helper()
	return must.Get(h.API.Expect(Context(h.T), want, method, path, body))(h.T)
}

// RequestService sends a request to /edsservice for the fleet's service, and fails the test unless its status is want.
func (h *Fleet) RequestService(want int, method, body string) string {
	h.T.Helper()
	return h.Request(want, method, "/edsservice/"+h.Service, body)
}

// RequestWithHeaders is like [Fleet.Request], and also returns the ETag. The headers alternate between names and
// values.
func (h *Fleet) RequestWithHeaders(want int, method, path, body string, headers ...string) (etag, answer string) {
	h.T.Helper()
	url := "http://" + h.Addresses.HTTP + path
	req := must.Get(http.NewRequestWithContext(Context(h.T), method, url, strings.NewReader(body)))(h.T)
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp := must.Get(http.DefaultClient.Do(req))(h.T)
	defer resp.Body.Close()
	got := must.Get(io.ReadAll(resp.Body))(h.T)
	if resp.StatusCode != want {
		h.T.Fatalf("%s %s %s: status %d, want %d: %s", method, path, body, resp.StatusCode, want, got)
	}
	return resp.Header.Get("ETag"), string(got)
}

// RequestAt sends a request that must succeed to another API, such as an agent's, and returns the response's body.
func (h *Fleet) RequestAt(api *localfleet.API, method, path, body string) string {
	h.T.Helper()
	return must.Get(api.Expect(Context(h.T), http.StatusOK, method, path, body))(h.T)
}

// RequestOverride sends a request about the override for a host of the fleet's service, and returns the
// ETag of the answer.
func (h *Fleet) RequestOverride(want int, method, host, body string, headers ...string) string {
	h.T.Helper()
	headers = append([]string{"Content-Type", "application/merge-patch+json"}, headers...)
	etag, _ := h.RequestWithHeaders(want, method, "/edsservice/"+h.Service+"/hosts/"+host, body, headers...)
	return etag
}

// WeightedHosts returns the request body for a manual list of addresses with these weights.
func WeightedHosts(weights map[string]int) string {
	var hosts []string
	for addr, weight := range weights {
		ip, port, _ := strings.Cut(addr, ":")
		hosts = append(hosts, fmt.Sprintf(`{"ip_address":%q,"port":%s,"tags":{"load_balancing_weight":%d}}`, ip, port, weight))
	}
	return `{"hosts":[` + strings.Join(hosts, ",") + `]}`
}

// ZonedHosts returns the request body for a manual list of addresses in these regions and zones, such as "eu/a".
func ZonedHosts(zones map[string]string) string {
	var hosts []string
	for addr, place := range zones {
		ip, port, _ := strings.Cut(addr, ":")
		region, zone, _ := strings.Cut(place, "/")
		hosts = append(hosts, fmt.Sprintf(`{"ip_address":%q,"port":%s,"tags":{"region":%q,"az":%q}}`, ip, port, region, zone))
	}
	return `{"hosts":[` + strings.Join(hosts, ",") + `]}`
}
