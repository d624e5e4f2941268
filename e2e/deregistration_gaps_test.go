package e2e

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
)

func TestDeregistrationWaitsForTheEnvoyOfALostServerAndThenWarns(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(app.Close)
	path := fmt.Sprintf("/register/%s/%s", p.Service, app.Listener.Addr())
	p.request(http.StatusOK, http.MethodPut, path, `{"health":"tcp"}`)
	p.namedEnvoyAt(1, "edge-2")
	p.awaitCommandAt(0, 0, "clients", "1 client is connected to other EDS servers")
	deregister := func(timeout string) (result client.Deregistration) {
		body := mustFunc(p.api[0].Expect(testContext(t, waitTimeout), http.StatusOK, http.MethodDelete,
			path+"?wait=acked&timeout="+timeout, ""))(t)
		must(t, 0, json.Unmarshal([]byte(body), &result))
		return result
	}

	p.eds[1].Kill()
	if result := deregister("2s"); result.Acked || !strings.Contains(result.Behind, p.at[1].Gossip) {
		t.Errorf("right after the loss the response is %+v", result)
	}
	var result client.Deregistration
	p.eventually("the drain gives up", func(context.Context) error {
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
