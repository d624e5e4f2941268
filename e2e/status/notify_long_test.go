package status

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// notifier is an EDS server that notifies.
type notifier struct {
	*localfleet.Process
	gossip string
}

// startNotifiers starts two EDS servers that notify so, each with a client, and one upstream.
func startNotifiers(h *harness.Fleet, yaml string) (servers [2]notifier, u *localfleet.Upstream) {
	h.T.Helper()
	file, at := notifying(h.T, yaml), harness.FreeAddresses(h.T)
	servers[0] = notifier{h.AddEDS("--notify", file), h.Addresses.Gossip}
	servers[1] = notifier{must.Get(h.StartEDSAt(at, "--join", h.Addresses.Gossip, "--notify", file))(h.T), at.Gossip}
	u = h.AddUpstream()
	h.Eventually("both EDS servers serve the service", func(ctx context.Context) error {
		if err := harness.HasServed(localfleet.NewAPI(at.HTTP), "myservice", true)(ctx); err != nil {
			return err
		}
		return harness.HasServed(h.API, "myservice", true)(ctx)
	})
	// A server that is still starting disconnects its clients so that they use the other one, and these do not reconnect.
	h.Eventually("the second EDS server is ready", localfleet.NewAPI(at.HTTP).Ready)
	subscribeClient(h, h.Addresses.XDS)
	subscribeClient(h, at.XDS)
	return servers, u
}

func TestLongOneOfTwoServersNotifies(t *testing.T) {
	harness.Parallel(t)
	h, hook := harness.New(t), harness.NewWebhook(t)
	servers, u := startNotifiers(h, "webhook: "+hook.URL+"\nfor: 10s")
	u.Kill()
	said := hook.Await("FIRING RollcallServiceHasNoEndpoint")
	time.Sleep(20 * time.Second) // The other server must send no duplicate when its delay of 15 s is over.
	sender := 0
	if strings.Contains(said, servers[1].gossip) {
		sender = 1
	}
	servers[sender].Kill()
	hook.Await("FIRING RollcallServerSilent")
	h.AddUpstream("--join", servers[1-sender].gossip)
	hook.Await("RESOLVED", "RollcallServiceHasNoEndpoint")
	if len(hook.Others) > 0 {
		t.Errorf("there are further messages: %q", hook.Others)
	}
}

// A real Alertmanager has one alert of both servers, keeps it while one of them is left, and ends it.
func TestReleaseAlertmanagerFollowsTwoServers(t *testing.T) {
	harness.Parallel(t)
	h, hook := harness.New(t), harness.NewWebhook(t)
	dir, port := t.TempDir(), harness.FreePort(t)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "alertmanager.yml"), []byte(`
route: {receiver: test, group_by: [alertname], group_wait: 0s, group_interval: 1s}
receivers: [{name: test, webhook_configs: [{url: "`+hook.URL+`"}]}]
`), 0o600))
	am := must.Get(localfleet.Start(localfleet.Command{Name: "alertmanager", Path: "prometheus-alertmanager", Dir: dir, LogFile: filepath.Join(dir, "log"), Args: []string{
		"--config.file", "alertmanager.yml", "--storage.path", "data", "--web.listen-address", localfleet.LoopbackAddr(port), "--cluster.listen-address=",
	}}))(t)
	t.Cleanup(am.Kill)
	servers, u := startNotifiers(h, "alertmanagers: [http://"+localfleet.LoopbackAddr(port)+"]\nfor: 10s")
	u.Kill()
	hook.Await(`"status":"firing"`, `"alertname":"RollcallServiceHasNoEndpoint"`, `"service":"`+h.Service+`"`)
	servers[1].Kill()
	hook.Await(`"status":"firing"`, `"alertname":"RollcallServerSilent"`)
	h.AddUpstream()
	hook.Await(`"status":"resolved"`, `"alertname":"RollcallServiceHasNoEndpoint"`)
	if len(hook.Others) > 0 {
		t.Errorf("there are further messages: %q", hook.Others)
	}
}
