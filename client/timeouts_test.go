package client

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// hangingTransport records the hosts that get a request, of which only "up" responds.
type hangingTransport struct{ tried []string }

func (h *hangingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	h.tried = append(h.tried, r.URL.Hostname())
	if r.URL.Hostname() == "up" {
		return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
	}
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestServerThatTimedOutIsTriedLastFor30Seconds(t *testing.T) {
	read, write := request{method: http.MethodGet}, request{method: http.MethodPatch}
	dryRun := request{method: http.MethodPatch, query: url.Values{"dry_run": {"true"}}}
	type step struct {
		after time.Duration
		send  request
		tried string
	}
	for name, tt := range map[string]struct {
		servers string
		steps   []step
	}{
		"after a read":            {"a up", []step{{0, read, "a up"}, {29 * time.Second, write, "up"}, {time.Second, read, "a up"}}},
		"a write is not repeated": {"a up", []step{{0, write, "a"}, {0, write, "up"}}},
		"a dry run is repeated":   {"a up", []step{{0, dryRun, "a up"}, {0, write, "up"}}},
		"a diff is repeated":      {"a up", []step{{0, request{method: http.MethodPost, path: "/diff/ci"}, "a up"}}},
		"no time was left":        {"a b up", []step{{0, read, "a b"}, {0, write, "up"}}},
		"all have timed out":      {"a b", []step{{0, write, "a"}, {0, write, "b"}, {0, write, "a"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, err := New(Options{Servers: strings.Fields(tt.servers)})
			if err != nil {
				t.Fatal(err)
			}
			for i, s := range tt.steps {
				transport := &hangingTransport{}
				c.http.Transport = transport
				time.Sleep(s.after)
				_, err := c.do(t.Context(), s.send)
				if got := strings.Join(transport.tried, " "); got != s.tried || (err == nil) != strings.HasSuffix(got, "up") {
					t.Errorf("%s: request %d went to %q, want %q: %v", name, i+1, got, s.tried, err)
				}
			}
		})
	}
}
