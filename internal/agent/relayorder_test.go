package agent

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// consulWrite is a PUT request to a path below /v1/agent/.
type consulWrite struct{ path, body string }

func (c consulWrite) send(ctx context.Context, r *relay) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	r.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPut, "http://localhost/v1/agent/"+c.path, strings.NewReader(c.body)))
	return w
}

func TestHeldRequestsWaitOnlyForEarlierOnesWithTheSameID(t *testing.T) {
	deregister := consulWrite{"service/deregister/shop", ""}
	deregisterCheck := consulWrite{"check/deregister/ready", ""}
	for _, tt := range []struct {
		first, second consulWrite
		waits         bool
	}{
		{deregister, consulWrite{"service/register", `{"Name":"shop"}`}, true},
		{deregister, consulWrite{"service/register", "\ufeff" + `{"name":"web","id":"shop","Port":80}`}, true},
		{deregister, consulWrite{"check/register", `{"Name":"ready","service_id":"shop"}`}, true},
		{consulWrite{"service/register", `{"ID":"a/b c"}`}, consulWrite{"service/deregister/a%2Fb%20c", ""}, true},
		{consulWrite{"service/maintenance/shop?enable=true", ""}, consulWrite{"service/maintenance/shop?enable=false", ""}, true},
		{deregisterCheck, consulWrite{"check/register", `{"Name":"ready","ServiceID":"shop"}`}, true},
		{deregisterCheck, consulWrite{"service/register", `{"Name":"shop","Check":{"CheckID":"ready"}}`}, true},
		{consulWrite{"check/deregister/service:shop:2", ""}, consulWrite{"service/register", `{"Name":"shop","Checks":[{},{}]}`}, true},
		{deregister, consulWrite{"service/register", `{"Name":"shop","ID":"shop-2"}`}, false},
		{deregister, consulWrite{"service/deregister/web", ""}, false},
		{deregister, consulWrite{"check/deregister/shop", ""}, false},
		{deregister, consulWrite{"check/pass/service:shop", ""}, false},
		{consulWrite{"service/register", `{"Name":"a","Check":{}}`}, consulWrite{"service/register", `{"Name":"b","Check":{}}`}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRelay(t.Context(), slog.New(slog.DiscardHandler))
			var requests sync.WaitGroup
			for _, write := range []consulWrite{tt.first, tt.second} {
				requests.Go(func() { write.send(t.Context(), r) })
				synctest.Wait()
			}
			var arrived atomic.Int32
			respond := make(chan struct{})
			var firstBody, firstURI atomic.Value
			r.setTarget(&relayTarget{transport: new(http.Transport), Handler: http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
				body, _ := io.ReadAll(req.Body)
				if arrived.Add(1) == 1 {
					firstBody.Store(string(body))
					firstURI.Store(req.URL.RequestURI())
				}
				<-respond
			})})
			synctest.Wait()
			onlyFirst := arrived.Load() == 1 && firstURI.Load() == "/v1/agent/"+tt.first.path && firstBody.Load() == tt.first.body
			if onlyFirst != tt.waits {
				t.Errorf("%+v: %d requests have arrived, beginning with %v", tt, arrived.Load(), firstURI.Load())
			}
			close(respond)
			requests.Wait()
			if arrived.Load() != 2 || len(r.heldOrder.unfinished) > 0 {
				t.Errorf("%+v: in the end, %d requests have arrived and %d are queued", tt, arrived.Load(), len(r.heldOrder.unfinished))
			}
		})
	}
}

func TestHeldDeregistrationOutlivesItsApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRelay(t.Context(), slog.New(slog.DiscardHandler))
		var arrived []string
		time.AfterFunc(3*time.Second, func() {
			r.setTarget(&relayTarget{transport: new(http.Transport), Handler: http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
				if req.Context().Err() == nil {
					arrived = append(arrived, req.URL.Path)
				}
			})})
		})
		application, exit := context.WithTimeout(t.Context(), time.Second)
		defer exit()
		consulWrite{"service/deregister/shop", ""}.send(application, r)
		if !slices.Equal(arrived, []string{"/v1/agent/service/deregister/shop"}) {
			t.Errorf("the EDS server received %q", arrived)
		}
	})
}

func TestNotFoundIsASuccessOnlyForARepeatedDeregistration(t *testing.T) {
	for _, tt := range []struct {
		path       string
		unanswered int32
		want       int
	}{
		{"service/deregister/shop", 1, http.StatusOK},
		{"check/deregister/ready", 1, http.StatusOK},
		{"service/deregister/shop", 0, http.StatusNotFound},
		{"service/maintenance/shop?enable=true", 1, http.StatusNotFound},
	} {
		var attempts atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if attempts.Add(1) <= tt.unanswered {
				panic(http.ErrAbortHandler)
			}
			http.NotFound(w, req)
		}))
		r := newRelay(t.Context(), slog.New(slog.DiscardHandler))
		r.setConnected(server.Listener.Addr().String(), new(http.Transport), nil)
		w := consulWrite{tt.path, ""}.send(t.Context(), r)
		if w.Code != tt.want || (w.Body.Len() == 0) != (tt.want == http.StatusOK) {
			t.Errorf("%+v: got %d %q", tt, w.Code, w.Body)
		}
		server.Close()
	}
}
