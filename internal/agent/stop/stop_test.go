package stop_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/stop"
	"github.com/rollcall-fleet/rollcall/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

const id = "feb06a10c71b"

// fakeMachine has an engine with a container, and an agent, which answer as a test says.
type fakeMachine struct {
	*testing.T
	stop.Options

	mu    sync.Mutex
	asked []string
}

// cannedResponses are by the beginning of a request. One without a status is an answer that begins, and goes on.
type cannedResponses map[string]string

const runs = `200 {"Id":"` + id + `","Name":"/shop-1","State":{"Pid":7},"Config":{"StopTimeout":20}}`

func newFakeMachine(t *testing.T, says cannedResponses) *fakeMachine {
	t.Helper()
	m := &fakeMachine{T: t}
	m.Options = stop.Options{Engine: m.listen("engine", says), Agents: []string{m.listen("agent", says)}, DrainTimeout: time.Second, OnProgress: func(said string) { m.note("tells " + said) }}
	return m
}

func (m *fakeMachine) note(what string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.asked = append(m.asked, what)
}

func (m *fakeMachine) listen(name string, says cannedResponses) string {
	socket := filepath.Join(m.TempDir(), name)
	listener, err := net.Listen("unix", socket)
	if err != nil {
		m.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request := r.Method + " " + r.URL.RequestURI()
		m.note(request)
		for prefix, said := range says {
			if !strings.HasPrefix(request, prefix) {
				continue
			}
			var status int
			if _, err := fmt.Sscan(said, &status); err != nil {
				_, _ = w.Write([]byte(said))
				_ = http.NewResponseController(w).Flush()
				<-r.Context().Done()
				m.note("end of " + prefix)
				return
			}
			w.WriteHeader(status)
			_, _ = w.Write([]byte(strings.TrimSpace(said[3:])))
		}
	})}
	go func() { _ = server.Serve(listener) }()
	m.Cleanup(func() { _ = server.Close() })
	return socket
}

const (
	inspect = "GET /containers/shop-1/json"
	drain   = "POST /drain/" + id
	query   = "GET /containers/" + id
	undrain = "DELETE /drain/" + id
	end     = "POST /containers/" + id + "/stop"
)

func TestContainerIsStoppedOnceItIsDrained(t *testing.T) {
	five := 5
	for _, tt := range []struct {
		what  string
		ends  *int
		says  cannedResponses
		asked []string
		want  stop.Result
		err   string
	}{
		{"served", nil, cannedResponses{inspect: runs, drain: `200 {"behind":["shop: envoy-1"]}` + "\n" + `{"done":true}`, end: "204"},
			[]string{inspect, drain + "?ends=20s&wait=1s", "tells waiting: shop: envoy-1", query, end}, stop.Result{WasRunning: true, WasServed: true, ID: "feb06a10c71b"}, ""},
		{"while an Envoy is cut off", nil, cannedResponses{inspect: runs, drain: `200 {"done":true,"warnings":["edge is cut off"]}`, end: "204"},
			[]string{inspect, drain + "?ends=20s&wait=1s", "tells warning: edge is cut off", query, end}, stop.Result{WasRunning: true, WasServed: true, ID: "feb06a10c71b"}, ""},
		{"that was the last of a split's group", nil, cannedResponses{inspect: runs, drain: `200 {"done":true}`, query: `200 {"dropping":"95 % fail"}`, end: "204"},
			[]string{inspect, drain + "?ends=20s&wait=1s", query, "tells warning: 95 % fail; start an endpoint of that group, or change the split with rollcall split", end},
			stop.Result{WasRunning: true, WasServed: true, ID: "feb06a10c71b"}, ""},
		{"with a time to end", &five, cannedResponses{inspect: runs, drain: `200 {"done":true}`, end: "304"},
			[]string{inspect, drain + "?ends=5s&wait=1s", query, end + "?t=5"}, stop.Result{WasRunning: true, WasServed: true, ID: "feb06a10c71b"}, ""},
		{"not served", nil, cannedResponses{inspect: runs, drain: "404", end: "204"},
			[]string{inspect, drain + "?ends=20s&wait=1s", end}, stop.Result{WasRunning: true}, ""},
		{"with a request that does not end", nil, cannedResponses{inspect: runs, drain: `200 {"behind":["shop: envoy-1"],"done":true}`, end: "204"},
			[]string{inspect, drain + "?ends=20s&wait=1s", query, end}, stop.Result{WasRunning: true, WasServed: true, ID: "feb06a10c71b", PendingClients: []string{"shop: envoy-1"}}, ""},
		{"that the engine does not stop", nil, cannedResponses{inspect: runs, drain: `200 {"done":true}`, end: `500 {"message":"it hangs"}`, undrain: "204"},
			[]string{inspect, drain + "?ends=20s&wait=1s", query, end, undrain}, stop.Result{WasRunning: true, WasServed: true, ID: "feb06a10c71b"}, "the container engine could not stop it: it hangs"},
		{"whose agent ends", nil, cannedResponses{inspect: runs, drain: "200"},
			[]string{inspect, drain + "?ends=20s&wait=1s"}, stop.Result{WasRunning: true, WasServed: true}, "it is still running"},
		{"that is drained by another command", nil, cannedResponses{inspect: runs, drain: `200 {"undone":true}`},
			[]string{inspect, drain + "?ends=20s&wait=1s"}, stop.Result{WasRunning: true, WasServed: true}, "it is still running"},
		{"that does not run", nil, cannedResponses{inspect: `200 {"Id":"a"}`}, []string{inspect}, stop.Result{}, ""},
		{"that does not exist", nil, cannedResponses{inspect: "404"}, []string{inspect}, stop.Result{}, stop.ErrNoSuchContainer.Error()},
	} {
		m := newFakeMachine(t, tt.says)
		m.StopTimeout = tt.ends
		got, err := stop.Container(t.Context(), m.Options, "shop-1")
		got.DrainTime, got.TotalTime = 0, 0
		if fmt.Sprint(got) != fmt.Sprint(tt.want) || !slices.Equal(m.asked, tt.asked) || (err == nil) != (tt.err == "") || (err != nil && !strings.Contains(err.Error(), tt.err)) {
			t.Errorf("a container %s: %+v, %v\nafter %q", tt.what, got, err, m.asked)
		}
	}
}

func TestContainerIsNotStoppedWithoutItsAgent(t *testing.T) {
	m := newFakeMachine(t, cannedResponses{inspect: runs})
	m.Agents[0] += "-of-another"
	if _, err := stop.Container(t.Context(), m.Options, "shop-1"); err == nil || !strings.Contains(err.Error(), "start rollcall agent") || len(m.asked) != 1 {
		t.Errorf("%v, after %q", err, m.asked)
	}
}

// Each of two users has an engine, and an agent for it.
func TestAgentThatKnowsTheContainerIsFound(t *testing.T) {
	const knows, refuses = `200 {"done":true}`, "409 it does not know what runs"
	for _, tt := range []struct {
		first, second string
		want          stop.Result
		err           error
	}{
		{"404", knows, stop.Result{WasRunning: true, WasServed: true, ID: "feb06a10c71b"}, nil},
		{refuses, knows, stop.Result{WasRunning: true, WasServed: true, ID: "feb06a10c71b"}, nil},
		{"404", "404", stop.Result{WasRunning: true}, nil},
		{refuses, "404", stop.Result{WasRunning: true}, stop.ErrLeftRunning},
		{"404", refuses, stop.Result{WasRunning: true}, stop.ErrLeftRunning},
	} {
		m := newFakeMachine(t, cannedResponses{inspect: runs, drain: tt.first, end: "204"})
		ended := m.TempDir() + "/ended"
		m.Agents = []string{ended, m.Agents[0], m.listen("second", cannedResponses{drain: tt.second}), ended}
		got, err := stop.Container(t.Context(), m.Options, "shop-1")
		got.DrainTime, got.TotalTime = 0, 0
		if fmt.Sprint(got) != fmt.Sprint(tt.want) || !errors.Is(err, tt.err) {
			t.Errorf("where the agents say %q and %q: %+v, %v", tt.first, tt.second, got, err)
		}
	}
}

func TestInterruptedStopLeavesTheContainerRunning(t *testing.T) {
	m := newFakeMachine(t, cannedResponses{inspect: runs, drain: `{"behind":["shop: envoy-1"]}` + "\n"})
	ctx, cancel := context.WithCancel(t.Context())
	m.OnProgress = func(string) { cancel() }
	if _, err := stop.Container(ctx, m.Options, "shop-1"); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	// The sleep paces a bounded poll.
	for until := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		m.mu.Lock()
		asked := slices.Clone(m.asked)
		m.mu.Unlock()
		if slices.Contains(asked, "end of "+drain) { // by which the agent knows
			if len(asked) != 3 {
				t.Errorf("it asked %q", asked)
			}
			return
		}
		if time.Now().After(until) {
			t.Fatalf("the request for its drain goes on, after %q", asked)
		}
	}
}
