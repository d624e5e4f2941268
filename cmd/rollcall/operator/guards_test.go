package operator

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestReleaseOfAGuardThatKeepsTheLastEndpointsAsks(t *testing.T) {
	released, other := 0, "true"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			released++
			w.WriteHeader(http.StatusNoContent)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"served":2,"hosts":[{"ip_address":"10.0.0.1","served":true,"held":true},{"ip_address":"10.0.0.2","served":true,"held":` + other + `}]}`))
	}))
	defer server.Close()
	t.Setenv("ROLLCALL_SERVER", server.URL)
	release := func(answer string, asks bool, want int, args ...string) {
		t.Helper()
		said, err := runAtTerminal(t, answer, append([]string{"guards", "release", "web"}, args...)...)
		if strings.Contains(said, `no endpoint of service "web" would be served any more. Continue?`) != asks || released != want {
			t.Errorf("%q: %v, %d are released, want %d; it says %q", answer, err, released, want, said)
		}
	}
	release("n\n", true, 0)
	release("y\n", true, 1)
	release("n\n", false, 2, "--yes")
	if got := rollcall(t.Context(), "guards", "release", "web"); got.err != nil || released != 3 { // scripts did so before there was a question
		t.Errorf("a script is refused: %v", got.err)
	}
	other = "false"
	release("n\n", false, 4)
}

func TestReleaseOfAGuardNamesTheServersThatStillHaveItOrWereNotReached(t *testing.T) {
	bodies := map[string]string{
		"/status": `{"servers":[{"id":"a","address":"10.0.0.1:7946","reached":true},{"id":"b","address":"10.0.0.2:7946","reached":true},` +
			`{"id":"c","address":"10.0.0.3:7946","reached":true},{"id":"d","address":"10.0.0.4:7946"}]}`,
		"/servers/a/guards": `{"guards":{}}`,
		"/servers/b/guards": `{"guards":{"web":{}}}`,
		"/guards/web":       `{}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if bodies[r.URL.Path] == "" {
			w.WriteHeader(http.StatusBadGateway)
		}
		_, _ = w.Write([]byte(bodies[r.URL.Path]))
	}))
	defer server.Close()
	t.Setenv("ROLLCALL_SERVER", server.URL)
	said, err := runAtTerminal(t, "", "guards", "release", "web", "--yes")
	for _, want := range []string{"still active at the EDS server 10.0.0.2", "--at b", "10.0.0.3:7946 was not reached", "10.0.0.4:7946 was not reached"} {
		if err != nil || !strings.Contains(said, want) || strings.Contains(said, "10.0.0.1") {
			t.Errorf("the command returned %v and said %q, want %q", err, said, want)
		}
	}
}
