package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
	"github.com/rollcall-fleet/rollcall/internal/testutil/leakcheck"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

const box = "feb06a10c71b"

var at = netip.MustParseAddrPort("192.0.2.7:32768")

// newTestTable is a table with a container that serves shop, which nobody checks.
func newTestTable(t *testing.T, ctx context.Context, log io.Writer) *endpointTable {
	t.Helper()
	tab := newTable(Options{Name: "web-1", EngineSocket: "of the engine", Logger: slog.New(slog.NewTextHandler(log, nil))})
	go tab.run(ctx)
	go func() { // the engine has nothing new
		for {
			select {
			case told := <-tab.refresh:
				close(told)
			case <-ctx.Done():
				return
			}
		}
	}()
	tab.setContainers([]containers.Endpoint{testEndpoint("1")}, nil)
	return tab
}

func testEndpoint(start string) containers.Endpoint {
	return containers.Endpoint{
		Member:    fleet.Member{Service: "shop", Endpoint: fleet.Endpoint{Addr: at, Weight: 1, Health: fleet.Healthy}, Probe: fleet.Probe{Kind: fleet.ProbeTCP}},
		Container: "shop-1", Instance: box + " " + start, Health: containers.HealthNone, Ready: true,
	}
}

// entry is what an EDS server gets of the container.
func (t *endpointTable) entry() string {
	now, _ := t.entries()
	return fmt.Sprintf("%s%s", now[at].State, strings.TrimPrefix(now[at].Instance, box))
}

// controlClient asks the agent over a socket of its own.
type controlClient struct {
	*testing.T
	http *http.Client
}

func newControlClient(t *testing.T, tab *endpointTable) controlClient {
	t.Helper()
	socket := "@rollcall-test-" + uuid.NewString()
	ctx, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	listener, err := listenControl(t.Context(), socket, "", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	serving.Go(func() { tab.serveControl(ctx, listener) })
	t.Cleanup(func() { cancel(); serving.Wait() })
	return controlClient{t, &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", socket)
	}}}}
}

// drain begins a drain, and returns its lines.
func (c controlClient) drain(ctx context.Context, query string) (*http.Response, *json.Decoder) {
	c.Helper()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://agent/drain/"+box+query, nil)
	if err != nil {
		c.Fatal(err)
	}
	resp, err := c.http.Do(r)
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { _ = resp.Body.Close() })
	return resp, json.NewDecoder(resp.Body)
}

func (c controlClient) next(lines *json.Decoder) (p Progress) {
	c.Helper()
	if err := lines.Decode(&p); err != nil {
		c.Error(err)
	}
	return p
}

func (c controlClient) becomes(tab *endpointTable, want string) {
	c.Helper()
	// The sleep paces a bounded poll.
	for end := time.Now().Add(10 * time.Second); tab.entry() != want; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			c.Fatalf("EDS servers get %q, want %q", tab.entry(), want)
		}
	}
}

const usual = "?wait=30s&ends=10s"

func TestDrainEndsOnceNoClientHasARequest(t *testing.T) {
	tab := newTestTable(t, t.Context(), io.Discard)
	c := newControlClient(t, tab)
	_, lines := c.drain(t.Context(), usual)
	if got := tab.entry(); got != "leaves 1" {
		t.Errorf("EDS servers get %q", got)
	}
	tab.applyStatus(agentproto.Reply{Addr: at, Instance: box + " 1", WaitingFor: "envoy-1"})
	if p := c.next(lines); p.Done || len(p.Blockers) != 1 || p.Blockers[0] != "shop: envoy-1" {
		t.Errorf("while a client has a request: %+v", p)
	}
	tab.applyStatus(agentproto.Reply{Addr: at, Instance: box + " 0", Drained: true}) // of the start before
	tab.applyStatus(agentproto.Reply{Addr: at, Instance: box + " 1", Drained: true})
	if p := c.next(lines); !p.Done || len(p.Blockers) > 0 {
		t.Errorf("after its end: %+v", p)
	}
	if got := tab.entry(); got != "leaves 1" {
		t.Errorf("before it is stopped, EDS servers get %q", got)
	}
	tab.setContainers(nil, nil)
	tab.setContainers([]containers.Endpoint{testEndpoint("2")}, nil)
	if got := tab.entry(); got != " 2" {
		t.Errorf("after it was started again, EDS servers get %q", got)
	}
}

func TestDrainHasABound(t *testing.T) {
	tab := newTestTable(t, t.Context(), io.Discard)
	c := newControlClient(t, tab)
	_, lines := c.drain(t.Context(), "?wait=10ms&ends=10s")
	if p := c.next(lines); !p.Done || len(p.Blockers) != 1 {
		t.Errorf("without an answer: %+v", p)
	}
	for query, want := range map[string]int{"": 400, "?wait=1s&ends=-1s": 400, "?wait=48h&ends=1s": 400, usual: 200} {
		if resp, _ := c.drain(t.Context(), query); resp.StatusCode != want {
			t.Errorf("%s: %s", query, resp.Status)
		}
	}
}

func TestContainerIsServedAgainAfterADrainThatWasInterrupted(t *testing.T) {
	tab := newTestTable(t, t.Context(), io.Discard)
	c := newControlClient(t, tab)
	ctx, interrupt := context.WithCancel(t.Context())
	c.drain(ctx, usual)
	interrupt()
	c.becomes(tab, " 1+1") // for EDS servers another one: the one before has left

	_, lines := c.drain(t.Context(), usual)
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodDelete, "http://agent/drain/"+box, nil)
	resp, err := c.http.Do(r)
	if err != nil || resp.StatusCode != http.StatusNoContent {
		t.Errorf("DELETE: %v, %v", resp, err)
	}
	if p := c.next(lines); !p.Cancelled {
		t.Errorf("who waits gets %+v", p)
	}
	c.becomes(tab, " 1+2")
	if resp, err := c.http.Do(r); err != nil || resp.StatusCode != http.StatusNotFound {
		t.Errorf("another DELETE: %v, %v", resp, err)
	}
}

func TestLaterDrainTakesOver(t *testing.T) {
	tab := newTestTable(t, t.Context(), io.Discard)
	first, second := tab.startDrain(box), tab.startDrain(box)
	if tab.cancelDrain(first) || tab.entry() != "leaves 1" {
		t.Error("the end of the first one gives back what the second one has taken")
	}
	if !tab.cancelDrain(second) || tab.entry() != " 1+1" {
		t.Error("the end of the second one gives nothing back")
	}
	if tab.startDrain("another") != nil {
		t.Error("a container without endpoints is drained")
	}
}

func TestContainerThatRunsOnIsServedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		log := new(strings.Builder)
		tab := newTestTable(t, ctx, log)
		tab.scheduleUndo(tab.startDrain(box), 30*time.Second)
		time.Sleep(89 * time.Second)
		if got := tab.entry(); got != "leaves 1" {
			t.Errorf("while it may end by itself, EDS servers get %q", got)
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if got := tab.entry(); got != " 1+1" || !strings.Contains(log.String(), "drained container was not stopped") {
			t.Errorf("a minute later EDS servers get %q\n%s", got, log)
		}
	})
}

func TestDrainWaitsForConnectionsWhereClientsDoNotReport(t *testing.T) {
	tab := newTestTable(t, t.Context(), io.Discard)
	d := tab.startDrain(box)
	tab.applyStatus(agentproto.Reply{Addr: at, Instance: box + " 1", Drained: true, UnconfirmedClients: []openconns.Clients{{Machines: "*"}}})
	list, _ := tab.drainingEndpoints(d)
	if behind := d.blockers(list); len(behind) != 1 || !strings.Contains(behind[0], "--pid host") {
		t.Errorf("without its process it waits for %q", behind)
	}
	d.openConns[at] = openconns.New(at) // which has none
	if behind := d.blockers(list); len(behind) > 0 {
		t.Errorf("without a connection it waits for %q", behind)
	}
}

// deadlineRecorder accepts a write deadline, as a real connection does.
type deadlineRecorder struct{ *httptest.ResponseRecorder }

func (deadlineRecorder) SetWriteDeadline(time.Time) error { return nil }

func TestDrainWaitsBrieflyForConnectionsThatConclusiveReportsDoNotShow(t *testing.T) {
	for name, tt := range map[string]struct{ closesAfter, timeout, want time.Duration }{
		"the connection closes":           {300 * time.Millisecond, time.Minute, 300 * time.Millisecond},
		"it belongs to another program":   {time.Hour, time.Minute, draintime.CloseTimeout},
		"the drain has a shorter timeout": {time.Hour, 500 * time.Millisecond, 500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tab := newTestTable(t, t.Context(), io.Discard)
				d, began := tab.startDrain(box), time.Now()
				d.openConns[at] = openconns.NewWithList(at, func(netip.AddrPort) ([]netip.AddrPort, error) {
					if time.Since(began) >= tt.closesAfter {
						return nil, nil
					}
					return []netip.AddrPort{netip.MustParseAddrPort("192.0.2.9:40000")}, nil
				})
				tab.applyStatus(agentproto.Reply{Addr: at, Instance: box + " 1", Drained: true})
				out := deadlineRecorder{httptest.NewRecorder()}
				controlHandler{table: tab}.streamProgress(t.Context(), d, began.Add(tt.timeout),
					progressWriter{out, http.NewResponseController(out)})
				var p Progress
				if err := json.Unmarshal(out.Body.Bytes(), &p); err != nil || !p.Done || len(p.Blockers) > 0 {
					t.Errorf("the progress is %q, want only a success", out.Body)
				}
				if took := time.Since(began); took < tt.want || took > tt.want+openconns.PollInterval {
					t.Errorf("the drain took %s, want %s", took, tt.want)
				}
			})
		})
	}
}

func TestContainerIsServedAgainAfterAnAgentThatEndedInADrain(t *testing.T) {
	tab := newTestTable(t, t.Context(), io.Discard)
	tab.applyStatus(agentproto.Reply{Addr: at, Instance: box + " 1", Cause: "it has ended", Retired: true})
	if got := tab.entry(); got != " 1+1" {
		t.Errorf("EDS servers get %q", got)
	}
}

func TestMachineHasOneAgentForEachEngine(t *testing.T) {
	dir, logger := t.TempDir(), slog.New(slog.DiscardHandler)
	docker, podman, link := dir+"/docker.sock", dir+"/podman.sock", dir+"/link.sock"
	for _, file := range []string{docker, podman} {
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(docker, link); err != nil {
		t.Fatal(err)
	}
	var sockets []string
	for _, engine := range []string{docker, podman} {
		listener, err := listenControl(t.Context(), ControlSocket(engine), engine, logger)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		sockets = append(sockets, ControlSocket(engine))
	}
	if err := Run(t.Context(), Options{ControlSocket: ControlSocket(link), EngineSocket: link, Logger: logger}); err == nil || !strings.Contains(err.Error(), "watches the container engine at "+docker) {
		t.Errorf("a second one of the same engine: %v", err)
	}
	found, err := ControlSockets()
	for _, socket := range sockets {
		if !slices.Contains(found, socket) {
			t.Errorf("rollcall stop finds %q, %v, want %q", found, err, sockets)
		}
	}
}
