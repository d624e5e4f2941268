package client_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestReverseProxyFailsOverWhenAServerIsDown(t *testing.T) {
	var servers []*httptest.Server
	for i := range 2 {
		servers = append(servers, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, i, r.Header.Get("Origin") == "http://"+r.Host)
		})))
		defer servers[i].Close()
	}
	c, err := client.New(client.Options{Servers: []string{servers[0].URL, servers[1].URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	forward := c.Forward()
	assertResponse := func(method, body, want string) {
		t.Helper()
		r, w := httptest.NewRequest(method, "/status", strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Origin", "http://"+r.Host)
		if forward.ServeHTTP(w, r); w.Body.String() != want {
			t.Errorf("%s: %d %q, want %q", method, w.Code, w.Body, want)
		}
	}
	assertResponse(http.MethodGet, "", "0 true")
	servers[0].Close()
	assertResponse(http.MethodGet, "", "1 true")
	assertResponse(http.MethodPatch, "{}", "1 true")
}

func TestReverseProxyPrefersTheBrowsersTokenToItsOwn(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("Authorization"))
	}))
	defer server.Close()
	c, err := client.New(client.Options{Servers: []string{server.URL}, Token: "own"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for sent, want := range map[string]string{"": "Bearer own", "Bearer entered": "Bearer entered"} {
		r, w := httptest.NewRequest(http.MethodGet, "/status", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", sent)
		if c.Forward().ServeHTTP(w, r); w.Body.String() != want {
			t.Errorf("with %q from the browser, the server got %q, want %q", sent, w.Body, want)
		}
	}
}
