package agent

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// startTable returns a table that runs health checks until the test ends.
func startTable(t *testing.T) *endpointTable {
	tab := newTable(Options{Logger: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { tab.run(ctx) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return tab
}

func TestStatusOfAnEjectedContainerSaysThatItsRequestsFail(t *testing.T) {
	for answer, want := range map[string]ContainerStatus{
		`{"cause":"other","failing":"all fail"}`: {Reason: "ejected", Failing: "all fail"},
		`{"cause":"other","counters":{"source":"a"}}`: {
			Reason: "ejected", Counters: map[string]agentproto.RequestCounters{"shop": {Source: "a"}},
		},
		// Servers of other versions may omit the field, or send fields that this agent does not know.
		`{"cause":"other","unknown":1}`: {Reason: "ejected"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, answer)
		}))
		t.Cleanup(server.Close)
		tab, e := startTable(t), shopEndpoint(startedAgo("new", 0), 1)
		tab.server.Store(&serverConn{server.Listener.Addr().String(), server.Client().Transport})
		tab.setContainers([]containers.Endpoint{e}, nil)
		tab.applyStatus(agentproto.Reply{Addr: e.Member.Endpoint.Addr, Instance: e.Instance, Cause: "ejected"})
		control := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.SetPathValue("container", "new")
			controlHandler{tab}.handleContainerStatus(w, r)
		}))
		t.Cleanup(control.Close)
		got, _, err := QueryContainer(t.Context(), "tcp://"+control.Listener.Addr().String(), "new")
		if !reflect.DeepEqual(got, want) || err != nil {
			t.Errorf("%s gives %+v and %v, want %+v", answer, got, err, want)
		}
	}
}

func TestFailingHealthCheckIsReportedWithItsLastResult(t *testing.T) {
	var code atomic.Int32
	code.Store(http.StatusInternalServerError)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(int(code.Load()))
	}))
	defer app.Close()
	tab, e := startTable(t), shopEndpoint(startedAgo("new", 0), 1)
	e.Health, e.DirectAddr = "/healthz?token=secret", netip.MustParseAddrPort(app.Listener.Addr().String())
	tab.setContainers([]containers.Endpoint{e}, nil)
	awaitReason := func(want string, first FirstCheck) {
		t.Helper()
		timeout := time.After(time.Minute)
		for {
			status, _, _ := tab.containerStatus("new")
			if status.Reason == want && status.FirstCheck == first {
				return
			}
			select {
			case <-tab.changed:
			case <-timeout:
				t.Fatalf("the status is %+v, want %q and %q", status, want, first)
			}
		}
	}
	awaitReason("its health check (/healthz) has not passed yet; last result: status 500 Internal Server Error", FirstCheckPending)
	code.Store(http.StatusNotFound)
	awaitReason("its health check (/healthz) has not passed yet; last result: status 404 Not Found", FirstCheckRejected)
	if reason := tab.machineReport(time.Now()).Unserved[0].Reason; !strings.HasSuffix(reason, AdvicePathOrHTTP) {
		t.Errorf("the EDS servers get the reason %q, which has no remedy", reason)
	}
	code.Store(http.StatusOK)
	awaitReason("no EDS server has answered yet", "")
	app.Close()
	awaitReason("its health check fails; last result: connection refused", "")
}

func TestContainerWithAnIgnoredLabelIsRefusedButMayBeInService(t *testing.T) {
	endpoints := []containers.Endpoint{{}, {IgnoredLabels: []string{"label x"}}}
	for reason, want := range map[string]bool{"": true, "it is paused": false} {
		s := ContainerStatus{Reason: reason}
		s.refuseIgnoredLabels(endpoints)
		if !s.Refused || s.Reason != "label x" || s.IsInService() != want {
			t.Errorf("the reason %q gives %+v", reason, s)
		}
	}
}

func TestFullMachineReportIsStableAndKeepsTheImageCheckOfAHeldService(t *testing.T) {
	var all []containers.Endpoint
	for i := range uint16(40) {
		name := fmt.Sprint("app-", i)
		e := shopEndpoint(startedAgo(name, 0), i+1)
		e.Member.Service, e.IgnoredLabels, e.ImageCheckInterval = name, []string{"label x"}, time.Minute
		all = append(all, e)
	}
	all[39].Member.Settings.Hold = "30s"
	tab := startTable(t)
	tab.setContainers(all, nil)
	got := tab.machineReport(time.Now())
	isFull := len(got.LabelMistakes) == agentproto.MaxLabelMistakes && len(got.ImageChecks) == agentproto.MaxImageChecks
	if !isFull || len(got.Unserved) > 0 || got.ImageChecks[0].Service != "app-39" {
		t.Errorf("the report is %+v", got)
	}
	if again := tab.machineReport(time.Now()); !reflect.DeepEqual(got, again) {
		t.Errorf("the report changes to %+v", again)
	}
}

func TestDeadApplicationIsNoticedAlthoughItsImageCheckStillPasses(t *testing.T) {
	app := httptest.NewServer(http.NotFoundHandler())
	defer app.Close()
	tab, e := startTable(t), shopEndpoint(startedAgo("new", 0), 1)
	e.Health, e.DirectAddr = containers.HealthImage, netip.MustParseAddrPort(app.Listener.Addr().String())
	tab.setContainers([]containers.Endpoint{e}, nil)
	awaitReason := func(want string) {
		t.Helper()
		timeout := time.After(time.Minute)
		for status, _, _ := tab.containerStatus("new"); status.Reason != want; status, _, _ = tab.containerStatus("new") {
			select {
			case <-tab.changed:
			case <-timeout:
				t.Fatalf("the status is %+v, want %q", status, want)
			}
		}
	}
	awaitReason("no EDS server has answered yet")
	app.Close()
	awaitReason("its health check fails; last result: connection refused")
}
