package client

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestClientFailsOverToServersDiscoveredFromAResponseHeader(t *testing.T) {
	newServer := func(list string) *httptest.Server {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get(fleet.ServersHeader) != "" && list != "" {
				w.Header().Set(fleet.ServersHeader, list)
			}
			w.WriteHeader(http.StatusNoContent)
		}))
		t.Cleanup(s.Close)
		return s
	}
	second := newServer("") // It lists nothing.
	want := []string{"not a server", second.Listener.Addr().String()}
	first := newServer(want[0] + "," + want[1])
	var learned []string
	c, err := New(Options{
		Servers:       []string{first.URL},
		ServersListed: func(servers []string) { learned = servers },
		MoreServers:   func() []string { return learned },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, when := range []string{"before", "after"} {
		if _, err := c.do(t.Context(), request{method: http.MethodGet, path: "/"}); err != nil || !slices.Equal(learned, want) {
			t.Fatalf("%s the first server closed, the client knows %q and fails with %v, want %q", when, learned, err, want)
		}
		first.Close()
	}
	forwarded := httptest.NewRecorder()
	c.Forward().ServeHTTP(forwarded, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
	if forwarded.Code != http.StatusNoContent {
		t.Errorf("a forwarded request got status %d, want the second server's 204", forwarded.Code)
	}
}

func TestTokenIsNeverSentToADiscoveredServerOverPlainHTTP(t *testing.T) {
	c, err := New(Options{
		Servers:     []string{"https://eds1.test"},
		Token:       "secret",
		MoreServers: func() []string { return []string{"http://eds2.test", "https://eds1.test", "eds3.test"} },
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := c.allServers(), []string{"https://eds1.test", "https://eds3.test:8080"}; !slices.Equal(got, want) {
		t.Errorf("the servers are %q, want %q", got, want)
	}
}
