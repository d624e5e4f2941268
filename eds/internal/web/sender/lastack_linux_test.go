package sender

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
)

func TestSilenceIsKnownBelowTLSAndLimits(t *testing.T) {
	silence := make(chan time.Duration, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		for end := time.Now().Add(10 * time.Second); SinceLastAck(r) == 0 && time.Now().Before(end); {
			time.Sleep(time.Millisecond) // This paces the poll until the kernel has measured the client's silence.
		}
		silence <- SinceLastAck(r)
	}))
	server.Listener, server.Config.ConnContext = middleware.LimitConnections(server.Listener, 1, func() {}), WithConn
	server.StartTLS()
	defer server.Close()
	answer, err := server.Client().Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if d := <-silence; d <= 0 || d > time.Minute {
		t.Errorf("the client is silent for %s", d)
	}
	if d := SinceLastAck(httptest.NewRequest(http.MethodGet, "/", nil)); d != 0 {
		t.Errorf("without a connection it is %s", d)
	}
}
