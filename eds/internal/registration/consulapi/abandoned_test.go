package consulapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestRequestThatAnAgentAbandonedDuringAPauseIsNotApplied(t *testing.T) {
	withFixture(t, func(r *fixture) {
		deregister := func(agentWaits time.Duration) {
			ctx, cancel := context.WithTimeout(r.Context(), agentWaits)
			defer cancel()
			req := httptest.NewRequestWithContext(ctx, http.MethodPut, "http://localhost/v1/agent/service/deregister/web", nil)
			req.RemoteAddr = one
			r.ServeHTTP(httptest.NewRecorder(), MarkRelayed(req))
		}
		r.put(one, "service/register", `{"Name":"web","Port":80}`)
		r.paused.Store(true)
		deregister(10 * time.Millisecond)
		r.serves("10.0.0.7:80", 1)
		deregister(time.Minute)
		r.servesNone()
	})
}
