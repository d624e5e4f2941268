package decide

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// logRecorder captures the lines that a changeLogger writes, without timestamps.
type logRecorder struct {
	changeLogger
	log    bytes.Buffer
	before *registry.Snapshot
}

func newLogRecorder() *logRecorder {
	n := &logRecorder{before: &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()}}
	n.changeLogger = changeLogger{probeRound: 3 * time.Second, guardLogDue: make(map[string]time.Time), conflicts: make(map[route.Conflict]time.Time), logger: slog.New(slog.NewTextHandler(&n.log, &slog.HandlerOptions{
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		},
	}))}
	n.starting = make(map[string]map[probe.Key]bool)
	return n
}

// logChange returns what is logged when the service changes to s, and when the logger must be called again.
func (n *logRecorder) logChange(at time.Time, s registry.Service) (log string, due time.Time) {
	n.log.Reset()
	s.Name = "web"
	now := &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge(), Services: []*registry.Service{new(s)}}
	due = n.logChanges(at, n.before, now)
	n.before = now
	return n.log.String(), due
}

func TestMassRemovalGuardIsLoggedOneProbeRoundAfterItActivates(t *testing.T) {
	began := time.Unix(1e9, 0).UTC()
	for until, want := range map[time.Time]string{
		{}:                          `level=ERROR msg="guard active: most endpoints of the service stopped answering at once; keeping them in service" service=web kept=3 of=4 see="rollcall status"` + "\n",
		began.Add(10 * time.Minute): "until=2001-09-09T01:56:40.000Z service=web kept=3 of=4",
	} {
		n := newLogRecorder()
		endpoints := make([]*registry.Endpoint, 4)
		for i := range endpoints {
			endpoints[i] = &registry.Endpoint{}
		}
		log, due := n.logChange(began, registry.Service{Endpoints: endpoints, Guard: &registry.Guard{Held: 1, Until: until}})
		if log != "" || !due.Equal(began.Add(3*time.Second)) {
			t.Errorf("when the guard starts, the log has %q and is next due at %v, want nothing until the round ends", log, due)
		}
		if log, due = n.logChange(due, registry.Service{Endpoints: endpoints, Guard: &registry.Guard{Held: 3, Until: until}}); !strings.Contains(log, want) || !due.IsZero() {
			t.Errorf("after the round, the log has %s and is next due at %v, want the guard's line and nothing due", log, due)
		}
		if log, _ = n.logChange(due, registry.Service{}); !strings.Contains(log, `level=INFO msg="guard released" service=web kept=3`) {
			t.Errorf("after the guard ends, the log has %s, want its release", log)
		}
	}
}

// The removal of a service's last endpoint also logs a warning.
func TestEndpointRemovalIsLoggedWithItsReason(t *testing.T) {
	endpoint := func(port uint16, state string, served bool) *registry.Endpoint {
		return &registry.Endpoint{Addr: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), port), Source: registry.Gossip, State: state, Served: served}
	}
	n := newLogRecorder()
	one, two := endpoint(1, registry.StateHealthy, true), endpoint(2, registry.StateHealthy, true)
	n.logChange(time.Time{}, registry.Service{Endpoints: []*registry.Endpoint{one, two}})
	drained := endpoint(1, registry.StateHealthy, false)
	drained.Override = &override.Override{State: override.Drain, Actor: "ann", Reason: "disk errors"}
	const removed = `level=INFO msg="endpoint removed" service=web address=10.0.0.1:`
	log, _ := n.logChange(time.Time{}, registry.Service{Endpoints: []*registry.Endpoint{drained, two}})
	if want := removed + `1 state=healthy cause="drained by ann: disk errors"` + "\n"; log != want {
		t.Errorf("the log has %s, want %s", log, want)
	}
	dead := endpoint(2, registry.StateDead, false)
	log, _ = n.logChange(time.Time{}, registry.Service{Endpoints: []*registry.Endpoint{drained, dead}, Last: dead})
	if want := removed + `2 state=dead cause="its ports refuse connections"` + "\n" +
		`level=WARN msg="service has no endpoint left" service=web last=10.0.0.1:2 cause="its ports refuse connections"` + "\n"; log != want {
		t.Errorf("the log has %s, want %s", log, want)
	}
}

func TestRejectedRouteClaimIsLoggedOnce(t *testing.T) {
	n := newLogRecorder()
	at := time.Unix(1e9, 0)
	decided := func(conflicts ...route.Conflict) string {
		n.log.Reset()
		now := &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge(), Routes: &route.Table{Conflicts: conflicts}}
		n.logChanges(at, n.before, now)
		n.before = now
		return n.log.String()
	}
	c := route.Conflict{Host: "h", Prefix: "/api", Service: "cart", HeldBy: "shop", Reason: "shop has h already"}
	want := `level=WARN msg="route claim rejected" route=h/api service=cart reason="shop has h already" settle="rollcall route set h/api SERVICE"` + "\n"
	if log := decided(c); log != want {
		t.Errorf("the log has %s, want %s", log, want)
	}
	decided()
	if log := decided(c); log != "" {
		t.Errorf("when the claim returns, the log has %s, want nothing", log)
	}
	if at = at.Add(2 * time.Hour); decided() != "" || decided(c) != want {
		t.Error("a claim that comes back after two hours is not logged")
	}
	many := make([]route.Conflict, 30)
	for i := range many {
		many[i] = c
		many[i].Service = fmt.Sprint(i)
	}
	if log := decided(many...); strings.Count(log, "\n") != 21 || !strings.Contains(log, "routes=10") {
		t.Errorf("for 30 claims, the log has %s, want 20 lines and a summary", log)
	}
}

func TestEndpointsThatFailRequestsAreLogged(t *testing.T) {
	n := newLogRecorder()
	outlier := registry.Outlier{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Zone: fleet.Locality{Region: "eu", Zone: "b"}}
	for _, tt := range []struct {
		outliers []registry.Outlier
		want     string
	}{
		{[]registry.Outlier{outlier}, `level=WARN msg="all requests to an endpoint fail while its health check passes: see rollcall status" service=web address=10.0.0.1:80 from_zone=eu/b` + "\n"},
		{[]registry.Outlier{outlier, {}}, ""},
		{nil, `level=INFO msg="requests to healthy endpoints no longer fail" service=web` + "\n"},
	} {
		if log, _ := n.logChange(time.Unix(1e9, 0), registry.Service{Outliers: tt.outliers}); log != tt.want {
			t.Errorf("with %d outliers, the log has %q, want %q", len(tt.outliers), log, tt.want)
		}
	}
}

func TestNewEndpointThatAnOverrideKeepsOutIsLoggedOnce(t *testing.T) {
	const healthy, unhealthy = registry.StateHealthy, registry.StateUnhealthy
	drain := &override.Override{State: override.Drain, Actor: "ann", Reason: "disk errors"}
	for name, c := range map[string]struct {
		override *override.Override
		mode     override.Mode
		states   []string
		wantAt   int // The index of the state at which the line is logged, or -1.
		cause    string
	}{
		"a drain":            {override: drain, states: []string{healthy, healthy, unhealthy, healthy}, cause: "drained by ann: disk errors"},
		"a slow start":       {override: drain, states: []string{unhealthy, unhealthy, healthy, unhealthy, healthy}, wantAt: 2, cause: "drained"},
		"an exclusion":       {override: &override.Override{State: override.Exclude}, states: []string{healthy}, cause: "excluded"},
		"a pin":              {mode: override.Pin, states: []string{healthy, healthy}, cause: "not in the list pinned"},
		"no override":        {states: []string{unhealthy, healthy}, wantAt: -1},
		"it is never usable": {override: drain, states: []string{unhealthy, registry.StateDead}, wantAt: -1},
	} {
		n := newLogRecorder()
		for i, state := range c.states {
			ep := &registry.Endpoint{Source: registry.Gossip, State: state, Override: c.override}
			ep.Addr = netip.MustParseAddrPort("10.0.0.1:80")
			log, _ := n.logChange(time.Time{}, registry.Service{Mode: c.mode, Endpoints: []*registry.Endpoint{ep}})
			isLogged := strings.Contains(log, "an override keeps it out of service") && strings.Contains(log, c.cause)
			if isLogged != (i == c.wantAt) {
				t.Errorf("%s: at state %d, the log has %q, want the line only at state %d", name, i, log, c.wantAt)
			}
		}
		n.logChanges(time.Time{}, n.before, &registry.Snapshot{Knowledge: n.before.Knowledge})
		if len(n.starting) > 0 {
			t.Errorf("%s: the logger remembers %v after the service has gone", name, n.starting)
		}
	}
}
