package agent

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestContainerWhoseStopIsOverdueReturnsOnlyIfItIsNeeded(t *testing.T) {
	for name, tt := range map[string]struct{ hasOther, isUnlimited, returns bool }{
		"another copy serves":           {hasOther: true},
		"it is the only copy":           {returns: true},
		"its stop timeout is unlimited": {isUnlimited: true},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_ = json.NewEncoder(w).Encode(agentproto.Rollout{HasOtherEndpoint: tt.hasOther})
			}))
			defer server.Close()
			tab := newTestTable(t, t.Context(), io.Discard)
			tab.server.Store(&serverConn{server.Listener.Addr().String(), server.Client().Transport})
			isDrainingAfterStop := func(isOverdue bool) bool {
				e := testEndpoint("1")
				e.Member.Endpoint.Health = fleet.Draining
				e.IsStopOverdue, e.IsStopUnlimited = isOverdue, tt.isUnlimited
				tab.setContainers([]containers.Endpoint{e}, nil)
				tab.reviewOverdueStops(t.Context())
				tab.mu.Lock()
				defer tab.mu.Unlock()
				return tab.endpoints[at].draining
			}

			if !isDrainingAfterStop(false) {
				t.Error("it is in service before its stop is overdue")
			}
			if returned := !isDrainingAfterStop(true); returned != tt.returns {
				t.Errorf("it has returned to service: %t", returned)
			}
			unserved := tab.machineReport(time.Now()).Unserved
			if isNamed := len(unserved) == 1 && unserved[0].Reason == reasonStopOverdue; isNamed == tt.returns {
				t.Errorf("the machine report lists %+v as unserved", unserved)
			}
			if !isDrainingAfterStop(false) {
				t.Error("it is in service after another stop signal")
			}
		})
	}
}
