package status

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	statusv1 "google.golang.org/genproto/googleapis/rpc/status"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// alarm is a Prometheus with the packaged rules.
type alarm struct {
	*harness.Fleet
	url     string
	ignored string // An alert that may or may not fire.
}

// newAlarm starts a Prometheus that scrapes EDS servers. The rules are as packaged, but what has to
// last for minutes has to last for a second.
func newAlarm(h *harness.Fleet, servers ...string) alarm {
	h.T.Helper()
	dir, port := h.T.TempDir(), harness.FreePort(h.T)
	rules := harness.ReadFile(h.T, "packaging/prometheus/rules.yaml")
	rules = regexp.MustCompile(`for: [1-9]\w+`).ReplaceAll(rules, []byte("for: 1s"))
	rules = regexp.MustCompile(`interval: \w+`).ReplaceAll(rules, []byte("interval: 500ms"))
	config := fmt.Sprintf("global: {scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms}\n"+
		"rule_files: [rules.yaml]\nscrape_configs: [{job_name: rollcall, static_configs: [{targets: [%s]}]}]\n", strings.Join(servers, ", "))
	for name, content := range map[string][]byte{"rules.yaml": rules, "prometheus.yml": []byte(config)} {
		must.NoError(h.T, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	p := must.Get(localfleet.Start(localfleet.Command{Name: "prometheus", Path: "prometheus", Dir: dir, LogFile: filepath.Join(dir, "log"), Args: []string{
		"--config.file", "prometheus.yml", "--storage.tsdb.path", "data", "--web.listen-address", localfleet.LoopbackAddr(port),
	}}))(h.T)
	h.T.Cleanup(p.Kill)
	return alarm{Fleet: h, url: "http://" + localfleet.LoopbackAddr(port) + "/api/v1/"}
}

func (a alarm) get(ctx context.Context, path string, data any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.url+path, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return json.NewDecoder(resp.Body).Decode(&struct{ Data any }{data})
}

// firing returns the names of the alerts that fire, sorted.
func (a alarm) firing(ctx context.Context) (names []string, err error) {
	var data struct {
		Alerts []struct {
			Labels map[string]string
			State  string
		}
	}
	err = a.get(ctx, "alerts", &data)
	for _, alert := range data.Alerts {
		if alert.State == "firing" && alert.Labels["alertname"] != a.ignored {
			names = append(names, strings.TrimPrefix(alert.Labels["alertname"], "Rollcall"))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// fires waits until exactly these alerts fire.
func (a alarm) fires(want ...string) {
	a.T.Helper()
	slices.Sort(want)
	a.Eventually(fmt.Sprintf("%v fire", want), func(ctx context.Context) error {
		got, err := a.firing(ctx)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("%v do", got)
		}
		return err
	})
}

// scraped waits until Prometheus has a sample of each server.
func (a alarm) scraped(servers int) {
	a.T.Helper()
	a.Eventually("Prometheus has scraped the servers", func(ctx context.Context) error {
		var data struct{ Result []any }
		err := a.get(ctx, "query?query=rollcall_build_info", &data)
		if err == nil && len(data.Result) != servers {
			err = fmt.Errorf("%d of %d", len(data.Result), servers)
		}
		return err
	})
}

func TestReleaseAlertsFireForFaultsOfEnvoys(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	a := newAlarm(h, h.Addresses.HTTP)
	proxy := harness.ChildOf(t, h.AddEnvoy(envoy.GRPC).PID())
	u := h.AddUpstream()
	h.AwaitUpstreams(u)
	a.scraped(1)
	a.fires()

	must.NoError(t, syscall.Kill(proxy, syscall.SIGSTOP))
	u.Kill()
	a.fires("EnvoyBehind", "ServiceHasNoEndpoint")
	must.NoError(t, syscall.Kill(proxy, syscall.SIGCONT))
	a.fires("ServiceHasNoEndpoint")
	h.AddUpstream()
	a.fires()

	ctx, leave := context.WithCancel(t.Context())
	stream := must.Get(harness.OpenEDSStream(ctx, t, h.Addresses.XDS, nil))(t)
	request := harness.EDSRequest(h.Service)
	must.NoError(t, stream.Send(request))
	request.ResponseNonce, request.ErrorDetail = must.Get(stream.Recv())(t).GetNonce(), &statusv1.Status{Message: "bad port"}
	must.NoError(t, stream.Send(request))
	a.fires("EnvoyRefuses")
	leave()
	a.fires()
	server.Kill()
	a.fires("NoServer")
}

// Processes that hang answer neither probes nor gossip, as those that are cut off.
func TestReleaseAlertsFireForUnresponsiveProcesses(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	var ups []*localfleet.Upstream
	for range 5 {
		ups = append(ups, h.AddUpstream())
	}
	h.AwaitListed(ups...)
	signal := func(sig syscall.Signal, ups ...*localfleet.Upstream) {
		t.Helper()
		for _, u := range ups {
			must.NoError(t, u.Signal(sig))
		}
	}
	a := newAlarm(h, h.Addresses.HTTP)
	a.scraped(1)
	a.ignored = "RollcallServiceLostEndpoints" // It depends on how many hang before the server counts as isolated.
	signal(syscall.SIGSTOP, ups[1:]...)
	a.fires("GuardActive")
	signal(syscall.SIGSTOP, ups[0])
	a.fires("GuardActive", "ServerIsolated")
	must.NoError(t, server.Stop(harness.Context(t)))
	must.Get(h.StartEDS())(t)
	a.fires("ServerIsolated", "ServerNotSettled")
	signal(syscall.SIGCONT, ups...)
	a.fires()
}

func TestReleaseAlertsFireWhenServersDisagree(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	withClock, set := harness.BinaryWithClock(t)
	start := func(args ...string) *localfleet.Process {
		ordinary := h.Binary
		h.Binary = withClock
		defer func() { h.Binary = ordinary }()
		return h.AddEDS(args...)
	}
	other := harness.FreeAddresses(t)
	api := localfleet.NewAPI(other.HTTP)
	a := newAlarm(h, h.Addresses.HTTP, other.HTTP)
	drain := func(api *localfleet.API, host string) {
		t.Helper()
		must.Get(api.Expect(harness.Context(t), http.StatusOK, http.MethodPatch, "/edsservice/web/hosts/"+host, `{"state":"drain"}`))(t)
	}

	set("-605000") // a little more than a week
	first := start()
	drain(h.API, "10.1.2.3:80")
	a.scraped(1)
	a.fires()
	set("+0")
	a.fires("OverrideWithoutEnd")

	second := must.Get(h.StartEDSAt(other, "--max-services", "1"))(t)
	must.NoError(t, second.Await(harness.Context(t), api.Ready))
	// Each server has the later override of one host, so that one comes too late whoever sends first.
	drain(api, "10.1.2.3:80")
	drain(api, "10.1.2.4:80")
	a.scraped(2) // This also separates the two overrides of one host, whose stamps count whole milliseconds.
	drain(h.API, "10.1.2.4:80")
	must.NoError(t, first.Stop(harness.Context(t)))
	start("--join", other.Gossip)
	a.fires("OverrideOvertaken") // and the override of the first is replaced

	h.AddUpstream()
	h.AddUnroutedUpstream()
	a.fires("MembersRefused", "OverrideOvertaken", "ServersDisagree")
	set("+3600")
	a.fires("ClockOffset", "MembersRefused", "OverrideOvertaken", "ServersDisagree")
	set("+0")
	second.Kill()
	a.fires("OverrideOvertaken", "ServerSilent") // what was overtaken is shown for an hour
	must.Get(h.StartEDSAt(other, "--join", h.Addresses.Gossip))(t)
	a.fires("OverrideOvertaken")
}

func TestReleaseAlertsFireForFileDescriptorsAndPanics(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.Binary = harness.WrapBinary(t, h.Binary, "ulimit -n 100")
	h.AddEDS()
	a := newAlarm(h, h.Addresses.HTTP)
	a.scraped(1)
	ctx, leave := context.WithCancel(t.Context())
	readers := &http.Client{Transport: &http.Transport{}}
	for range 70 { // each has a connection of its own, until it leaves
		req := must.Get(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.Addresses.HTTP+"/events", nil))(t)
		defer must.Get(readers.Do(req))(t).Body.Close()
	}
	a.fires("FewDescriptors")
	leave()
	a.fires()

	h.Request(http.StatusOK, http.MethodPatch, "/edsservice/web/hosts/10.1.2.3:80", `{"state":"exclude"}`)
	db := must.Get(os.OpenFile(harness.DatabaseOf(h), os.O_WRONLY, 0))(t)
	defer db.Close()
	for page := int64(2); page < must.Get(db.Stat())(t).Size()/4096; page++ { // bbolt panics where a page is another one
		must.Get(db.WriteAt([]byte{99}, page*4096+7))(t)
	}
	h.Request(http.StatusInternalServerError, http.MethodGet, "/audit", "")
	a.fires("Panic")
}
