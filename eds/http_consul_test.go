package eds

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// consulServer starts a server with Consul's API. ask sends a request, and returns the response's index and body.
func consulServer(t *testing.T) (s *server, ask func(method, path, body string) string) {
	t.Helper()
	s = startServer(t, Options{Consul: true})
	return s, func(method, path, body string) string {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+s.resources.http.Addr().String()+path, strings.NewReader(body))
		if err != nil {
			t.Error(err)
			return ""
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Error(err)
			return ""
		}
		defer resp.Body.Close()
		b, _ := io.ReadAll(resp.Body)
		return resp.Header.Get("X-Consul-Index") + " " + string(b)
	}
}

// Consul's API can have a port of its own, so that unconfigured Consul clients find it at their default address.
func TestConsulPortServesOnlyTheConsulCompatibleAPI(t *testing.T) {
	s := startServer(t, Options{ConsulHTTP: netip.MustParseAddrPort("127.0.0.1:0")})
	address := s.resources.consul.Addr().String()
	program := httptest.NewServer(http.NotFoundHandler())
	defer program.Close()
	_, port, _ := net.SplitHostPort(program.Listener.Addr().String())
	send := func(method, path, body string) (int, string) {
		req, _ := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader(body))
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		b, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(b)
	}
	if status, text := send(http.MethodPut, "/v1/agent/service/register", `{"Name":"web","ID":"web-1","Port":`+port+`}`); status != http.StatusOK {
		t.Fatalf("the registration returned %d %s, want 200", status, text)
	}
	for deadline := time.Now().Add(time.Minute); ; {
		_, text := send(http.MethodGet, "/v1/health/service/web?passing", "")
		if strings.Contains(text, `"ID":"web-1"`) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the passing instances are %s, want web-1", text)
		}
	}
	if status, _ := send(http.MethodGet, "/members", ""); status != http.StatusNotFound {
		t.Errorf("GET /members on Consul's port returned %d, want 404", status)
	}
	if err := s.stops.Stop(); err != nil {
		t.Error(err)
	}
}

func TestShutdownAnswersOpenConsulBlockingQueries(t *testing.T) {
	s, ask := consulServer(t)
	const services = "/v1/catalog/services"
	index := ""
	for deadline := time.Now().Add(time.Minute); index == ""; {
		if index, _, _ = strings.Cut(ask(http.MethodGet, services, ""), " "); time.Now().After(deadline) {
			t.Fatal("the server did not settle in time")
		}
	}
	answered := make(chan string, 1)
	go func() { answered <- ask(http.MethodGet, services+"?wait=10m&index="+index, "") }()
	for !strings.Contains(ask(http.MethodGet, "/metrics", ""), "\nrollcall_blocking_queries 1\n") {
		select {
		case got := <-answered:
			t.Fatalf("the query returned %s at once, want it to block", got)
		case <-time.After(time.Millisecond):
		}
	}
	if err := s.stops.Stop(); err != nil {
		t.Error(err)
	}
	if got := <-answered; got != index+" {}\n" {
		t.Errorf("the response is %q, want the same index and no services", got)
	}
}

// A reader of Consul's API opts in with rollcall-ack=1. A write with wait=acked then waits for it as for an xDS client.
func TestEndpointUpdateWaitsForConsulClientsThatOptInToAcknowledging(t *testing.T) {
	_, ask := consulServer(t)
	hosts := func(port int) string { return fmt.Sprintf(`{"hosts":[{"ip_address":"10.0.0.1","port":%d}]}`, port) }
	const list, reads = "/edsservice/web", "/v1/health/service/web?rollcall-ack=1"
	ask(http.MethodPost, list, hosts(1))
	deadline := time.Now().Add(time.Minute)
	for !strings.Contains(ask(http.MethodGet, reads, ""), `"Port":1,`) {
		if time.Now().After(deadline) {
			t.Fatal("the manual endpoint was not served in time")
		}
	}
	for port := 2; ; port++ { // Retry, because the server tracks a reader only briefly, and a slow machine may miss that.
		answer := ask(http.MethodPut, list+"?wait=acked&timeout=1s", hosts(port))
		if strings.Contains(answer, `"acked":false`) && strings.Contains(answer, "Go-http-client/1.1 at 127.0.0.1:") {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the write returned %s, want the reader listed as not having acknowledged", answer)
		}
		ask(http.MethodGet, reads, "")
	}
}
