package draining

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestDeregistrationWaitsForTheEnvoyOfALostServerAndThenWarns(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(app.Close)
	path := fmt.Sprintf("/register/%s/%s", p.Service, app.Listener.Addr())
	p.Request(http.StatusOK, http.MethodPut, path, `{"health":"tcp"}`)
	p.AddNamedEnvoyAt(1, "edge-2")
	p.AwaitCommandAt(0, 0, "clients", "1 client is connected to other EDS servers")
	deregister := func(timeout string) (result client.Deregistration) {
		body := must.Get(p.APIs[0].Expect(harness.Context(t), http.StatusOK, http.MethodDelete,
			path+"?wait=acked&timeout="+timeout, ""))(t)
		must.NoError(t, json.Unmarshal([]byte(body), &result))
		return result
	}

	p.Servers[1].Kill()
	if result := deregister("2s"); result.Acked || !strings.Contains(result.Behind, p.At[1].Gossip) {
		t.Errorf("right after the loss the response is %+v", result)
	}
	var result client.Deregistration
	p.Eventually("the drain gives up", func(context.Context) error {
		result = deregister("5s")
		if !result.Acked {
			return errors.New(result.Behind)
		}
		return nil
	})
	if !strings.Contains(result.Warning, "1 Envoy that used it") {
		t.Errorf("in the end the response is %+v", result)
	}
}
