package status

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// notifying writes a file of --notify.
func notifying(t *testing.T, yaml string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "notify.yaml")
	must.NoError(t, os.WriteFile(path, []byte(yaml), 0o600))
	return path
}

// subscribeClient subscribes a client at an EDS server to the service, and acknowledges what it is sent.
func subscribeClient(h *harness.Fleet, xds string) {
	h.T.Helper()
	subscribeClientTo(h, xds, h.Service)
}

func subscribeClientTo(h *harness.Fleet, xds string, services ...string) {
	h.T.Helper()
	stream, request := must.Get(harness.OpenEDSStream(h.T.Context(), h.T, xds, nil))(h.T), harness.EDSRequest(services...)
	must.NoError(h.T, stream.Send(request))
	var reading sync.WaitGroup
	reading.Go(func() {
		for {
			r, err := stream.Recv()
			if err != nil {
				return
			}
			request.VersionInfo, request.ResponseNonce = r.GetVersionInfo(), r.GetNonce()
			_ = stream.Send(request) // Recv returns the error
		}
	})
	h.T.Cleanup(reading.Wait)
}

func TestWebhookIsToldOfAServiceWithoutEndpoints(t *testing.T) {
	harness.Parallel(t)
	h, hook := harness.New(t), harness.NewWebhook(t)
	h.AddEDS("--notify", notifying(t, "webhook: "+hook.URL+"\nfor: 1s"))
	subscribeClient(h, h.Addresses.XDS)
	u := h.AddUpstream()
	h.Eventually("it is served", harness.HasServed(h.API, "myservice", true))
	u.Kill()
	hook.Await(fmt.Sprintf("FIRING RollcallServiceHasNoEndpoint: %s: 0 of 1 endpoint in service; Envoys ask for it; the last endpoint, 127.0.0.1:%d, has been down for ", h.Service, u.Port))
}
