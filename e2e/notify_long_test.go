//go:build long

package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// notifier is an EDS server that notifies.
type notifier struct {
	*localfleet.Process
	gossip string
}

// notifiers starts two EDS servers that notify so, each with a client, and one upstream.
func (h *harness) notifiers(yaml string) (servers [2]notifier, u *localfleet.Upstream) {
	h.t.Helper()
	file, at := notifying(h.t, yaml), mustFunc(localfleet.FreeAddresses())(h.t)
	servers[0] = notifier{h.eds("--notify", file), h.Addresses.Gossip}
	servers[1] = notifier{mustFunc(h.StartEDSAt(at, "--join", h.Addresses.Gossip, "--notify", file))(h.t), at.Gossip}
	u = h.upstream()
	h.eventually("both EDS servers serve the service", func(ctx context.Context) error {
		if err := checkServesOne(ctx, localfleet.NewAPI(at.HTTP)); err != nil {
			return err
		}
		return checkServesOne(ctx, h.API)
	})
	// A server that is still starting disconnects its clients so that they use the other one, and these do not reconnect.
	h.eventually("the second EDS server is ready", localfleet.NewAPI(at.HTTP).Ready)
	h.asks(h.Addresses.XDS)
	h.asks(at.XDS)
	return servers, u
}

func TestLongOneOfTwoServersNotifies(t *testing.T) {
	t.Parallel()
	h, hook := newHarness(t), newWebhook(t)
	servers, u := h.notifiers("webhook: " + hook.url + "\nfor: 10s")
	u.Kill()
	said := hook.told("FIRING RollcallServiceHasNoEndpoint")
	time.Sleep(20 * time.Second) // The other server must send no duplicate when its delay of 15 s is over.
	sender := 0
	if strings.Contains(said, servers[1].gossip) {
		sender = 1
	}
	servers[sender].Kill()
	hook.told("FIRING RollcallServerSilent")
	h.upstream("--join", servers[1-sender].gossip)
	hook.told("RESOLVED", "RollcallServiceHasNoEndpoint")
	if len(hook.others) > 0 {
		t.Errorf("there are further messages: %q", hook.others)
	}
}

// A real Alertmanager has one alert of both servers, keeps it while one of them is left, and ends it.
func TestLongAlertmanagerFollowsTwoServers(t *testing.T) {
	t.Parallel()
	h, hook := newHarness(t), newWebhook(t)
	dir, port := t.TempDir(), mustFunc(localfleet.FreePort())(t)
	must(t, 0, os.WriteFile(filepath.Join(dir, "alertmanager.yml"), []byte(`
route: {receiver: test, group_by: [alertname], group_wait: 0s, group_interval: 1s}
receivers: [{name: test, webhook_configs: [{url: "`+hook.url+`"}]}]
`), 0o600))
	am := mustFunc(localfleet.Start(localfleet.Command{Name: "alertmanager", Path: "prometheus-alertmanager", Dir: dir, LogFile: filepath.Join(dir, "log"), Args: []string{
		"--config.file", "alertmanager.yml", "--storage.path", "data", "--web.listen-address", localfleet.LoopbackAddr(port), "--cluster.listen-address=",
	}}))(t)
	t.Cleanup(am.Kill)
	servers, u := h.notifiers("alertmanagers: [http://" + localfleet.LoopbackAddr(port) + "]\nfor: 10s")
	u.Kill()
	hook.told(`"status":"firing"`, `"alertname":"RollcallServiceHasNoEndpoint"`, `"service":"`+h.Service+`"`)
	servers[1].Kill()
	hook.told(`"status":"firing"`, `"alertname":"RollcallServerSilent"`)
	h.upstream()
	hook.told(`"status":"resolved"`, `"alertname":"RollcallServiceHasNoEndpoint"`)
	if len(hook.others) > 0 {
		t.Errorf("there are further messages: %q", hook.others)
	}
}
