package upgrade

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// An agent says who chose a container's port. It is connected to the first server, so the second learns that by replication.
// A pin stays away from a copy that got its port by chance only if that field reaches the deciding server.
func TestReleasePortChoiceReachesServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	older, current := harness.LastRelease(t), harness.Binary
	for name, tt := range map[string]struct {
		agent   string
		servers [2]string
	}{
		"older first server":  {current, [2]string{older, current}},
		"older second server": {current, [2]string{current, older}},
		"older agent":         {older, [2]string{current, current}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			f := mixed.New(t, tt.servers[0])
			agent := f.StartAgent(tt.agent)
			f.StartServer(1, tt.servers[1])
			port, _ := startStatusApp(t)
			app := &localfleet.Upstream{Process: agent.Process, Port: port} // Any running process can stand for the container's.
			pinned := agent.Engine.AddOnRandomPort(f.Service, "pinned", app)
			f.AwaitServed(f.Service, 1)
			f.RequestAt(f.APIs[0], http.MethodPut, "/edsservice/"+f.Service,
				fmt.Sprintf(`{"hosts": [{"ip_address": "127.0.0.1", "port": %d}]}`, port))
			agent.Engine.Remove(pinned)
			f.AwaitServed(f.Service, 0)

			agent.Engine.AddOnRandomPort(f.Service, "by-chance", app)
			for _, api := range f.APIs {
				f.Eventually("the server has the copy", harness.Responds(api, "/edsservice/"+f.Service, "by-chance"))
				f.Eventually("the server has decided", harness.HasServedCount(api, f.Service, 0))
			}
		})
	}
}
