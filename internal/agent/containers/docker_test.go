package containers

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestHealthyContainerStaysReadyWhenTheEngineForgetsItsCheck(t *testing.T) {
	var table containerTable
	isReady := func(status, started string) bool {
		c := recordedContainer(t, "checked", "rollcall.service=shop")
		c.State.Health.Status, c.State.StartedAt = status, started
		table.put(c, home)
		return table.snapshot(time.Now()).endpoints[0].Ready
	}
	for i, step := range []struct {
		status, started string
		ready           bool
	}{
		{"starting", "first", false}, {"healthy", "first", true}, {"starting", "first", true}, {"starting", "first", true},
		{"unhealthy", "first", false}, {"starting", "first", false}, {"healthy", "first", true}, {"starting", "second", false},
	} {
		if got := isReady(step.status, step.started); got != step.ready {
			t.Errorf("step %d, %+v: ready is %t", i, step, got)
		}
	}
}

func TestStopSignalThatIsReportedAfterTheExitStillCounts(t *testing.T) {
	for signal, stopped := range map[syscall.Signal]bool{syscall.SIGTERM: true, syscall.SIGHUP: false} {
		for _, isRemoved := range []bool{false, true} {
			c := recordedContainer(t, "published", "rollcall.service=shop")
			var table containerTable
			table.put(c, home)
			table.recordExit(c.ID, c.instance())
			if isRemoved {
				table.remove(c.ID)
			}
			table.recordSignal(c.ID, int(signal), time.Now(), time.Now())
			if exits := table.exits.list; len(exits) != 1 || exits[0].Stopped != stopped {
				t.Errorf("after %s the exits are %+v", signal, exits)
			}
		}
	}
}

func TestOnlyTheLatestExitsAreKept(t *testing.T) {
	var log exitLog
	for i := range 2 * MaxExits {
		log.add(Exit{Instance: fmt.Sprint(i), Services: []string{"shop"}})
	}
	if len(log.list) != MaxExits || log.list[0].Instance != fmt.Sprint(MaxExits) {
		t.Errorf("%d exits are kept, starting with %+v", len(log.list), log.list[0])
	}
}

func TestOneOffAndDisabledContainersAreSkipped(t *testing.T) {
	for label, relevant := range map[string]bool{
		"com.docker.compose.oneoff=True": false, "com.docker.compose.oneoff=False": true,
		"rollcall.enable=false": false, "rollcall.enable=true": true,
	} {
		if got := recordedContainer(t, "published", "rollcall.service=shop", label).isRelevant(); got != relevant {
			t.Errorf("with %s it is registered: %t", label, got)
		}
	}
}

func TestContainerKeepsTheAddressThatItServes(t *testing.T) {
	serving, other := recordedContainer(t, "published", "rollcall.service=shop"), recordedContainer(t, "published", "rollcall.service=shop")
	other.ID, other.Name, other.State.StartedAt = "other", "/aaa", "2000-01-01T00:00:00Z"
	var table containerTable
	table.put(serving, home)
	table.snapshot(time.Now())
	table.put(other, home)
	if snap := table.snapshot(time.Now()); snap.endpoints[0].Container != serving.name() || snap.refused[0].Container != "aaa" {
		t.Errorf("got %+v", snap)
	}
}

func TestAdviceFitsTheReasonWhyAPortIsUnusable(t *testing.T) {
	bound := []portBinding{{HostIP: "0.0.0.0", HostPort: "32768"}}
	for want, change := range map[string]func(c *container){
		"is a UDP port": func(c *container) {
			c.Config.ExposedPorts, c.NetworkSettings.Ports = nil, map[string][]portBinding{"53/udp": bound}
		},
		"published only for UDP": func(c *container) {
			c.NetworkSettings.Ports = map[string][]portBinding{"8080/udp": bound, "8080/tcp": nil}
		},
		"--internal network": func(c *container) { c.HostConfig.PortBindings = map[string][]portBinding{"8080/tcp": {{}}} },
		"mode=host":          func(c *container) { c.Config.Labels["com.docker.swarm.task.id"] = "abc" },
	} {
		c := recordedContainer(t, "unpublished", "rollcall.service=shop")
		change(c)
		if got := formatResults(endpointsFromLabels(c, home)); !strings.Contains(got, want) {
			t.Errorf("the advice is %q, want it to mention %q", got, want)
		}
	}
}

func TestSelectedEngineFollowsDockersSettings(t *testing.T) {
	dir := t.TempDir()
	meta := filepath.Join(dir, "contexts", "meta", fmt.Sprintf("%x", sha256.Sum256([]byte("prod"))))
	if err := os.MkdirAll(meta, 0o700); err != nil {
		t.Fatal(err)
	}
	for path, text := range map[string]string{
		dir + "/config.json": `{"currentContext":"prod"}`,
		meta + "/meta.json":  `{"Endpoints":{"docker":{"Host":"ssh://prod"}}}`,
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		host, context, want string
		isSet               bool
	}{
		{"", "", "ssh://prod", true}, {"", "default", "", false}, {"", "missing", "", true}, {"unix:///a.sock", "prod", "/a.sock", true},
	} {
		env := map[string]string{"DOCKER_CONFIG": dir, "DOCKER_HOST": tt.host, "DOCKER_CONTEXT": tt.context}
		if got, isSet := SelectedEngine(func(name string) string { return env[name] }); got.Socket != tt.want || isSet != tt.isSet {
			t.Errorf("%+v: got %+v, %t", tt, got, isSet)
		}
	}
}

func TestEngineIsReachedOverTCP(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`[{"Id":"a","State":"running"}]`))
	}))
	defer proxy.Close()
	if all, err := All(t.Context(), "tcp://"+proxy.Listener.Addr().String()); err != nil || len(all) != 1 || !all[0].Active {
		t.Errorf("got %+v, %v", all, err)
	}
}
