package harness

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// AwaitStandIn waits until Envoy would hold a request for the fleet's service.
func (h *Fleet) AwaitStandIn() {
	h.T.Helper()
	h.awaitAdminText("/clusters", h.Service+"::envoy://hold/")
}

// AwaitHeld waits until exactly n connections are open at Envoy's stand-in.
func (h *Fleet) AwaitHeld(n int) {
	h.T.Helper()
	h.awaitAdminText("/stats?filter=connection_limit.hold", fmt.Sprintf(".active_connections: %d\n", n))
}

func (h *Fleet) awaitAdminText(path, want string) {
	h.T.Helper()
	admin := localfleet.NewAPI(h.Addresses.Admin)
	h.Eventually(fmt.Sprintf("Envoy shows %q", want), func(ctx context.Context) error {
		text, err := admin.Expect(ctx, http.StatusOK, http.MethodGet, path, "")
		if err == nil && !strings.Contains(text, want) {
			err = fmt.Errorf("it shows %.500q", text)
		}
		return err
	})
}

// StartPost sends a POST request for the fleet's service in the background. The returned function waits for the response
// and checks its status, where zero stands for no response. The test must call it.
func (h *Fleet) StartPost(ctx context.Context, url, body string) (assertStatus func(want int)) {
	done := make(chan struct{})
	var status int
	var detail any
	go func() {
		defer close(done)
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
		if err != nil {
			detail = err
			return
		}
		req.Host, req.Close = h.Service, true
		resp, err := ReadResponse(http.DefaultClient.Do(req))
		if err != nil {
			detail = err
			return
		}
		status, detail = resp.StatusCode, resp.Text
	}()
	return func(want int) {
		h.T.Helper()
		<-done
		if status != want {
			h.T.Errorf("POST %s got status %d, want %d: %v", url, status, want, detail)
		}
	}
}
