package status

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// behaveAsAsked is an application that does what the path of each request says.
func behaveAsAsked(w http.ResponseWriter, r *http.Request) {
	pause := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-r.Context().Done():
		}
	}
	switch r.URL.Path {
	case "/error":
		w.WriteHeader(http.StatusInternalServerError)
	case "/reset":
		panic(http.ErrAbortHandler)
	case "/slow":
		pause(300 * time.Millisecond)
	case "/poll":
		pause(25 * time.Second)
	case "/hang":
		<-r.Context().Done()
	case "/events":
		w.Header().Set("Content-Type", "text/event-stream")
		_ = http.NewResponseController(w).Flush() // The caller notices a failure.
		<-r.Context().Done()
	default:
		harness.Echo(w, r)
	}
}

// startApp returns the address of a new server for HTTP/1.1 and HTTP/2.
func startApp(h *harness.Fleet, app http.HandlerFunc) string {
	server := httptest.NewUnstartedServer(app)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	h.T.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.Listener.Addr().String()
}

// addService creates a service from a manual list of addresses.
func addService(h *harness.Fleet, name string, addrs ...string) {
	h.T.Helper()
	weights := make(map[string]int)
	for _, addr := range addrs {
		weights[addr] = 1
	}
	h.Request(http.StatusCreated, http.MethodPost, "/edsservice/"+name, harness.WeightedHosts(weights))
}

// call sends a request through the fleet's Envoy, and returns the status, or 0 if there is no complete response in time.
func call(h *harness.Fleet, service, path string, patience time.Duration) int {
	ctx, cancel := context.WithTimeout(h.T.Context(), patience)
	defer cancel()
	response, err := h.Proxy(ctx, http.MethodGet, service, path)
	if err != nil {
		return 0
	}
	return response.StatusCode
}

// callAtOnce sends n requests in parallel, and checks what call returns for each.
func callAtOnce(h *harness.Fleet, n int, service, path string, want int) {
	patience := harness.Timeout
	if want == 0 {
		patience = 3 * time.Second
	}
	var calls sync.WaitGroup
	for range n {
		calls.Go(func() {
			if status := call(h, service, path, patience); status != want {
				h.T.Errorf("%s%s: the status is %d, want %d", service, path, status, want)
			}
		})
	}
	calls.Wait()
}

func apiAt(h *harness.Fleet, server localfleet.Addresses) *client.Client {
	api := must.Get(client.New(client.Options{Servers: []string{server.HTTP}}))(h.T)
	h.T.Cleanup(func() { api.Close() })
	return api
}

// awaitCallers waits until the server has figures for a service that satisfy the condition.
func awaitCallers(h *harness.Fleet, server localfleet.Addresses, service string, holds func(client.Callers) bool) {
	h.T.Helper()
	api := apiAt(h, server)
	h.Eventually("the figures of "+service, func(ctx context.Context) error {
		s, err := api.Service(ctx, service)
		if err == nil && (s.Value.Callers == nil || !holds(*s.Value.Callers)) {
			err = fmt.Errorf("they are %+v", s.Value.Callers)
		}
		return err
	})
}

func hasCounts(requests, serverErrors, unanswered uint64) func(client.Callers) bool {
	return func(c client.Callers) bool {
		return c.Requests == requests && c.ServerErrors == serverErrors && c.Unanswered == unanswered
	}
}
