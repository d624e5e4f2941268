package client_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestRevocationIsRepeatedOnlyIfItCannotReachAPermanentOverride(t *testing.T) {
	const gateway, api = "application/json", "application/problem+json"
	for name, tt := range map[string]struct {
		mediaType string
		terms     client.Terms
		want      []string // The If-Match of each request.
	}{
		"the server changed nothing": {api, client.Terms{}, []string{"", ""}},
		"a gateway failed":           {gateway, client.Terms{}, []string{""}},
		"with an ETag":               {gateway, client.Terms{IfMatch: `"a"`}, []string{`"a"`, `"a"`}},
		"only a temporary override":  {gateway, client.Terms{Temporary: true}, []string{"", ""}},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				got = append(got, r.Header.Get("If-Match"))
				w.Header().Set("Content-Type", tt.mediaType)
				w.WriteHeader(http.StatusServiceUnavailable)
				_, _ = w.Write([]byte(`{"detail":"try again"}`))
			}))
			defer server.Close()
			c, err := client.New(client.Options{Servers: []string{server.URL, server.URL}})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if _, err := c.Unpin(t.Context(), "shop", tt.terms); err == nil || !slices.Equal(got, tt.want) {
				t.Errorf("Unpin returned %v after requests with If-Match %q, want %q", err, got, tt.want)
			}
		})
	}
}
