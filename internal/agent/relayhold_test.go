package agent

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// sendThroughRelay sends a PUT request, and returns the response and how long it took.
func sendThroughRelay(r *relay, path string) (*httptest.ResponseRecorder, time.Duration) {
	w, began := httptest.NewRecorder(), time.Now()
	r.ServeHTTP(w, httptest.NewRequest(http.MethodPut, "http://localhost"+path, strings.NewReader(`{"Name":"shop"}`)))
	return w, time.Since(began)
}

func TestOnlyConsulRequestsThatAreSentOnceWaitTenSecondsForAServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRelay(t.Context(), slog.New(slog.DiscardHandler))
		for path, want := range map[string]time.Duration{
			"/v1/agent/service/register":                     10 * time.Second,
			"/v1/agent/check/register":                       10 * time.Second,
			"/v1/agent/service/deregister/shop":              10 * time.Second,
			"/v1/agent/service/maintenance/shop?enable=true": 10 * time.Second,
			"/v1/agent/check/deregister/ready":               10 * time.Second,
			"/v1/agent/check/pass/ready":                     failoverTimeout,
			"/register/shop/127.0.0.1:9000":                  failoverTimeout,
		} {
			if w, took := sendThroughRelay(r, path); w.Code != http.StatusServiceUnavailable || took != want {
				t.Errorf("%s: status %d after %s, want 503 after %s", path, w.Code, took, want)
			}
		}
	})
}

func TestHeldRegistrationIsRepeatedAtTheNextServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRelay(t.Context(), slog.New(slog.DiscardHandler))
		r.setConnected("dead.test", &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("the connection is closed")
		}}, nil)
		time.AfterFunc(2*time.Second, func() { r.setDisconnected(errNoServer) })
		time.AfterFunc(7*time.Second, func() {
			echo := func(w http.ResponseWriter, req *http.Request) { _, _ = io.Copy(w, req.Body) }
			r.setTarget(&relayTarget{transport: new(http.Transport), Handler: http.HandlerFunc(echo)})
		})
		w, took := sendThroughRelay(r, "/v1/agent/service/register")
		if w.Code != http.StatusOK || w.Body.String() != `{"Name":"shop"}` || took != 7*time.Second {
			t.Errorf("got %d %s after %s, want the request's body after 7s", w.Code, w.Body, took)
		}
	})
}

func TestStoppingAgentAnswersAHeldRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		w, took := sendThroughRelay(newRelay(ctx, slog.New(slog.DiscardHandler)), "/v1/agent/service/register")
		if w.Code != http.StatusServiceUnavailable || took != time.Second {
			t.Errorf("status %d after %s, want 503 after 1s", w.Code, took)
		}
	})
}
