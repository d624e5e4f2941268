package consul

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

const (
	someone = "10.0.0.1:1000"
	web     = "/v1/health/service/web?"
)

// mixedServices returns a service with endpoints in every relevant state, and a second service.
func mixedServices() []registry.Service {
	varied := registrytest.Varied()
	out := func(addr, state string) *registry.Endpoint {
		h := registrytest.Endpoint(addr)
		h.Served, h.State = false, state
		return h
	}
	varied.Endpoints[1].Served, varied.Endpoints[1].State = false, registry.StateUnhealthy
	varied.Departed = []*registry.Endpoint{out("10.0.0.7:80", registry.StateDead), out("10.0.0.8:80", registry.StateLeft), out("10.0.0.9:80", registry.StateRefused)}
	return []registry.Service{registrytest.Service("users", "10.0.1.1:80"), varied}
}

func TestAnswersAreWrittenAsConsulDoes(t *testing.T) {
	var got strings.Builder
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		r.publish(mixedServices()...)
		for _, path := range []string{
			"/v1/agent/self", "/v1/status/leader", "/v1/catalog/services", "/v1/catalog/service/web", "/v1/health/service/web",
			"/v1/health/service/web?passing", "/v1/health/service/web?passing=0&tag=version%3D2&tag=stage%3Dprod&near=_agent&stale&dc=rollcall",
			"/v1/health/state/any", "/v1/health/state/critical", "/v1/health/service/unknown",
		} {
			var indented bytes.Buffer
			if err := json.Indent(&indented, []byte(r.get(t.Context(), someone, path).body), "", "  "); err != nil {
				t.Errorf("%s: %v", path, err)
			}
			got.WriteString(path + "\n" + indented.String() + "\n")
		}
	})
	golden.Check(t, "testdata/answers.golden", got.String())
}

func TestHealthStateIsNotCaseSensitive(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		r.publish(mixedServices()...)
		const prefix = "/v1/health/state/"
		for _, state := range []string{"CRITICAL", "Any", "Passing"} {
			got, want := r.get(t.Context(), someone, prefix+state), r.get(t.Context(), someone, prefix+strings.ToLower(state))
			if got.status != 200 || got.body != want.body {
				t.Errorf("%s: got %+v, want %+v", state, got, want)
			}
		}
		if got := r.get(t.Context(), someone, prefix+"Other"); got.status != 400 {
			t.Errorf("an unknown state: got %+v, want status 400", got)
		}
	})
}

func TestErrorsAreTextThatReadersKnow(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		if got := r.get(t.Context(), someone, web); got.status != 500 || got.body != "No cluster leader\n" {
			t.Errorf("before gossip has settled: %+v", got)
		}
		if got := r.get(t.Context(), someone, "/v1/status/leader"); got.status != 200 || got.body != "\"\"\n" {
			t.Errorf("its leader is %+v", got)
		}
		r.publish(mixedServices()...)
		for query, want := range map[string]string{
			"filter=x": "filter is not supported", "ns=x": "ns is not supported", "node-meta=a:b": "node-meta is not supported",
			"dc=other": `dc is "other": want "rollcall"`, "index=-1": `index is "-1"`, "wait=5": `wait is "5": want a duration`, "passing=x": `passing is "x"`,
			"a=%": "cannot be read", strings.Repeat("tag=a&", 65): "65 tags", strings.Repeat("tag&", 66): "66 tags", // empty ones take memory, too
		} {
			if got := r.get(t.Context(), someone, web+query); got.status != 400 || !strings.Contains(got.body, want) {
				t.Errorf("%.20s: %+v, want %s", query, got, want)
			}
		}
		if got := r.get(t.Context(), someone, "/v1/health/service/"+strings.Repeat("a", 10_000)); got.status != 400 || !strings.Contains(got.body, "10000 bytes long") {
			t.Errorf("with a name that no service can have: %+v", got)
		}
		if got := r.get(t.Context(), someone, "/v1/health/service/"); got.status != 400 || got.body != "Missing service name\n" {
			t.Errorf("without a name: %+v", got)
		}
	})
}

func TestLookupWithAWrongMethodGets405(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		for _, path := range []string{"/v1/health/service/web", "/v1/catalog/services", "/v1/agent/self"} {
			w := httptest.NewRecorder()
			r.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost"+path, nil))
			if w.Code != http.StatusMethodNotAllowed || w.Header().Get("Allow") != "GET, HEAD" {
				t.Errorf("%s: %d %v", path, w.Code, w.Header())
			}
		}
	})
}

func TestLookupTreatsHEADLikeGET(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		statusOf := func(method string) int {
			w := httptest.NewRecorder()
			r.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, "http://localhost/v1/catalog/services", nil))
			return w.Code
		}
		if head, get := statusOf(http.MethodHead), statusOf(http.MethodGet); head != get {
			t.Errorf("HEAD gets the status %d, and GET %d", head, get)
		}
	})
}

func TestWritingWhatIsNotKeptIsRefused(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		for path, want := range map[string]string{
			"/v1/kv/a": "writing keys", "/v1/session/create": "sessions", "/v1/connect/intentions/exact": "intentions", "/v1/txn": "transactions",
		} {
			w := httptest.NewRecorder()
			r.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPut, "http://localhost"+path, strings.NewReader("{}")))
			if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "not supported: "+want) {
				t.Errorf("%s: %d %s", path, w.Code, w.Body)
			}
		}
	})
}

func TestQueryIsHeldUntilItsListChanges(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		r.publish(registrytest.Service("users", "10.0.1.1:80"), registrytest.Service("web", "10.0.0.1:80", "10.0.0.2:80"))
		first := r.get(t.Context(), someone, web)
		if start := uint64(time.Now().UnixMilli()); first.index != start {
			t.Errorf("the first index is %d, want the time in ms, %d", first.index, start)
		}
		names := r.get(t.Context(), someone, "/v1/catalog/services").index
		ofWeb := r.begin(t.Context(), someone, withIndex(web, first.index))
		ofNames := r.begin(t.Context(), someone, withIndex("/v1/catalog/services?", names))
		ofNone := r.begin(t.Context(), someone, withIndex("/v1/health/service/new?", names))
		if n := r.BlockingQueries(); n != 3 {
			t.Fatalf("%d queries are held, want 3", n)
		}
		time.Sleep(time.Second)
		r.publish(registrytest.Service("users", "10.0.1.2:80"), registrytest.Service("web", "10.0.0.1:80", "10.0.0.2:80"))
		synctest.Wait()
		if n := r.BlockingQueries(); n != 3 {
			t.Errorf("%d queries are held after a change of another service, want 3", n)
		}
		r.publish(registrytest.Service("users", "10.0.1.2:80"), registrytest.Service("web", "10.0.0.2:80"))
		got := <-ofWeb
		if got.after != time.Second || got.index <= first.index || strings.Contains(got.body, "10.0.0.1") || !strings.Contains(got.body, "10.0.0.2") {
			t.Errorf("after the change: %+v", got)
		}
		r.publish(registrytest.Service("new", "10.0.2.1:80"), registrytest.Service("users", "10.0.1.2:80"), registrytest.Service("web", "10.0.0.2:80"))
		if got := <-ofNames; !strings.Contains(got.body, "new") || got.index <= names {
			t.Errorf("the names are %+v", got)
		}
		if got := <-ofNone; !strings.Contains(got.body, "10.0.2.1") {
			t.Errorf("a new service: %+v", got)
		}
		before := r.get(t.Context(), someone, web).index
		r.publish()
		if got := r.get(t.Context(), someone, web); got.body != "[]\n" || got.index <= before {
			t.Errorf("a service that no longer exists: %+v after %d", got, before)
		}
	})
}

func TestIndexOfAnotherServerIsAnsweredAtOnce(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		r.publish(registrytest.Service("web", "10.0.0.1:80"))
		own := r.get(t.Context(), someone, web).index
		for _, index := range []uint64{1, own - 1, own + 1, own + 1e9} {
			if got := r.get(t.Context(), someone, withIndex(web, index)); got.after != 0 || got.index != own {
				t.Errorf("index %d: %+v, want %d at once", index, got, own)
			}
		}
	})
}

func TestQueryIsHeldForItsTimeAndASixteenth(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		r.publish(registrytest.Service("web", "10.0.0.1:80"))
		own := r.get(t.Context(), someone, web).index
		for wait, want := range map[string]time.Duration{"": 5 * time.Minute, "wait=10s": 10 * time.Second, "wait=0s": 5 * time.Minute, "wait=-1s": 5 * time.Minute, "wait=99h": 10 * time.Minute} {
			got := r.get(t.Context(), someone, withIndex(web+wait+"&", own))
			if got.after < want || got.after > want+want/16 || got.index != own || got.status != 200 {
				t.Errorf("%s: %v with %d, want %v with %d", wait, got.after, got.index, want, own)
			}
		}
	})
}

func TestHeldQueriesAreBounded(t *testing.T) {
	inBubble(t, 4, func(t *testing.T, r *fixture) {
		r.publish(registrytest.Service("web", "10.0.0.1:80"))
		own := r.get(t.Context(), someone, web).index
		held := []<-chan response{r.begin(t.Context(), someone, withIndex(web, own)), r.begin(t.Context(), someone, withIndex(web, own))}
		if got := r.get(t.Context(), someone, withIndex(web, own)); got.status != 429 || r.refused.Load() != 1 {
			t.Errorf("a third one of an address: %+v, %d refused", got, r.refused.Load())
		}
		if got := r.get(t.Context(), someone, web); got.status != 200 {
			t.Errorf("one that does not wait: %+v", got)
		}
		ctx, leave := context.WithCancel(t.Context())
		gone := r.begin(ctx, "10.0.0.2:1", withIndex(web, own))
		held = append(held, r.begin(t.Context(), "10.0.0.2:1", withIndex(web, own)))
		if got := r.get(t.Context(), "10.0.0.3:1", withIndex(web, own)); got.status != 429 {
			t.Errorf("a fifth one: %+v", got)
		}
		leave()
		<-gone
		held = append(held, r.begin(t.Context(), "10.0.0.3:1", withIndex(web, own)))
		if n := r.BlockingQueries(); n != 4 {
			t.Errorf("%d are held once one has left, want 4", n)
		}
		r.Close()
		for _, one := range held {
			if got := <-one; got.status != 200 || got.index != own {
				t.Errorf("at the end of the server: %+v", got)
			}
		}
	})
}
