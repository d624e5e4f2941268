package upgrade

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// sharedAddress is an application whose instances register one address. Each registration has a new weight, which
// shows when it has reached both servers.
type sharedAddress struct {
	*mixed.Fleet
	app    *localfleet.Upstream
	weight uint32
}

func (s *sharedAddress) path() string {
	return scenarios.RegistrationPath(s.Service, localfleet.LoopbackAddr(s.app.Port))
}

// hold registers an instance at a server with a request that stays open. crash closes the connection, and waits until
// the server has noticed.
func (s *sharedAddress) hold(server int, instance string) (crash func()) {
	s.T.Helper()
	s.weight++
	body := strings.NewReader(fmt.Sprintf(`{"instance":%q,"weight":%d}`, instance, s.weight))
	req := must.Get(http.NewRequest(http.MethodPut, "http://"+s.At[server].HTTP+s.path()+"?hold=true", body))(s.T)
	conn := must.Get(net.Dial("tcp", s.At[server].HTTP))(s.T).(*net.TCPConn)
	s.T.Cleanup(func() { _ = conn.Close() })
	must.NoError(s.T, conn.SetDeadline(time.Now().Add(harness.Timeout)))
	must.NoError(s.T, req.Write(conn))
	resp := must.Get(http.ReadResponse(bufio.NewReader(conn), req))(s.T)
	if resp.StatusCode != http.StatusOK {
		s.T.Fatalf("PUT of instance %s: %s", instance, resp.Status)
	}
	sameWeights(s.Fleet, map[int]uint32{s.app.Port: s.weight})
	return func() {
		must.NoError(s.T, conn.CloseWrite())
		must.Get(io.Copy(io.Discard, resp.Body))(s.T)
	}
}

// deregister ends an instance at a server, which must confirm that without a warning.
func (s *sharedAddress) deregister(server int, instance string) {
	s.T.Helper()
	body := fmt.Sprintf(`{"instance":%q}`, instance)
	answer := s.RequestAt(s.APIs[server], http.MethodDelete, s.path()+"?wait=acked&timeout=50s", body)
	if strings.TrimSpace(answer) != `{"acked":true}` {
		s.T.Fatalf("DELETE of instance %s: %s", instance, answer)
	}
}

func (s *sharedAddress) assertNoEnvoyHasIt() {
	s.T.Helper()
	for i, proxy := range s.Envoys {
		if n := must.Get(proxy.Admin.HealthyCount(harness.Context(s.T), localfleet.Backend))(s.T); n != 0 {
			s.T.Errorf("the Envoy of server %d has %d healthy endpoints after the drain was confirmed", i, n)
		}
	}
}

func TestReleaseInstancesShareAnAddressAtServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	const current, earlier = 0, 1
	f := mixed.New(t, harness.Binary)
	f.StartServer(earlier, harness.LastRelease(t))
	s := &sharedAddress{Fleet: f, app: f.AddUnregisteredApp()}
	s.hold(current, "run-0")
	f.StartEnvoys(mixed.Endpoint{Upstream: s.app})

	// Each version handles a reload that it has recorded itself, and one that the other has recorded.
	f.WithoutFailedRequests(func() {
		for i, at := range []struct{ put, delete int }{
			{current, current}, {current, earlier}, {earlier, earlier}, {earlier, current},
		} {
			s.hold(at.put, fmt.Sprint("run-", i+1))
			s.deregister(at.delete, fmt.Sprint("run-", i))
			f.AwaitAllServe(mixed.Endpoint{Upstream: s.app})
		}
	})
	s.hold(current, "last")
	s.deregister(earlier, "run-4")
	s.deregister(earlier, "last")
	s.assertNoEnvoyHasIt()

	s.hold(current, "survivor")
	crash := s.hold(current, "failed reload")
	f.AwaitAllServe(mixed.Endpoint{Upstream: s.app})
	crash()
	s.deregister(current, "survivor")
	s.assertNoEnvoyHasIt()
	sameWeights(f, map[int]uint32{})
}
