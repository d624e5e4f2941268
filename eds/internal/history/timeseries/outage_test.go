package timeseries

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestOutagesHaveTheirCauseAndTheRequestsThatFailed(t *testing.T) {
	serving := func(change func(h *registry.Endpoint)) *registry.Snapshot {
		s := registrytest.Service("web", "10.0.0.1:80", "10.0.0.2:80")
		for _, h := range s.Endpoints {
			change(h)
		}
		if !s.Endpoints[0].Served {
			s.Last = s.Endpoints[0]
		}
		return registrytest.Settled(s)
	}
	as := func(*registry.Endpoint) {}
	died := func(h *registry.Endpoint) { h.State, h.Served = registry.StateDead, false }
	for _, tt := range []struct {
		name  string
		snap  *registry.Snapshot
		each  loadstats.Requests // each second meanwhile
		lasts time.Duration
		want  string // failed, of them estimated, seconds, cause
	}{
		{"all endpoints die", serving(died), loadstats.Requests{}, 62 * time.Second, "620 620 62 10.0.0.1:80: its ports refuse connections; and 1 more"},
		{"for a moment", serving(died), loadstats.Requests{}, 2 * time.Second, "20 20 2 10.0.0.1:80: its ports refuse connections; and 1 more"},
		{"half of the requests fail", serving(as), loadstats.Requests{Done: 10, Failed: 5}, 60 * time.Second, "300 0 60 " + unexplainedCause + ", partial"},
		{"all requests fail", serving(as), loadstats.Requests{Done: 10, Failed: 10}, 60 * time.Second, "600 0 60 " + unexplainedCause},
		{"few requests fail", serving(as), loadstats.Requests{Done: 100, Failed: 9}, 60 * time.Second, ""},
		{"one endpoint is drained", serving(func(h *registry.Endpoint) {
			if h.Addr.Addr().As4()[3] == 2 {
				drained(h)
			}
		}), loadstats.Requests{Done: 10}, 60 * time.Second, ""},
		{"operators drain all", serving(drained), loadstats.Requests{}, 60 * time.Second, "600 600 60 10.0.0.1:80: drained"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &pool{servers: make(map[uuid.UUID]*server)}
			s := p.start(t, loadstats.Requests{Done: 10}, serving(as))
			defer s.stop()
			advance(2 * time.Minute)
			began := time.Now()
			s.set(tt.each)
			s.Update(tt.snap)
			advance(tt.lasts)
			s.set(loadstats.Requests{Done: 10})
			s.Update(serving(as))
			advance(recoveryTime + 2*Interval)

			var got []string
			for _, o := range s.Outages("web", began) {
				text := fmt.Sprintf("%d %d %.0f %s", o.Failed, o.Estimated, o.End.Sub(o.Begin).Seconds(), o.Cause)
				if o.Partial {
					text += ", partial"
				}
				got = append(got, text)
			}
			if strings.Join(got, "\n") != tt.want {
				t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
			}
			if n := len(s.Outages("", began.Add(time.Hour))) + len(s.Outages("other", began)); n > 0 || len(s.kept) != len(got) {
				t.Errorf("%s: %d of another time or service, %d are kept for the next start", tt.name, n, len(s.kept))
			}
		})
	}
}

func TestOutageOfARemovedServiceIsKeptUnlessItBeganOnPurpose(t *testing.T) {
	for name, tt := range map[string]struct {
		beforeDrain loadstats.Requests // Each second.
		wantOutages int
	}{
		"a working service": {loadstats.Requests{Done: 10}, 0},
		"a failing service": {loadstats.Requests{Done: 10, Failed: 10}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &pool{servers: make(map[uuid.UUID]*server)}
			s := p.start(t, tt.beforeDrain, registrytest.Settled(registrytest.Service("web", "10.0.0.1:80")))
			defer s.stop()
			began := time.Now()
			advance(2 * time.Minute)
			out := registrytest.Service("web", "10.0.0.1:80")
			drained(out.Endpoints[0])
			s.set(loadstats.Requests{})
			s.Update(registrytest.Settled(out))
			advance(time.Minute)
			s.Update(registrytest.Settled())
			advance(time.Second)
			got := s.Outages("web", began)
			if len(got) != tt.wantOutages {
				t.Fatalf("%s has the outages %+v, want %d", name, got, tt.wantOutages)
			}
			for _, o := range got {
				if o.End.IsZero() || o.Failed == 0 || o.Estimated > 0 {
					t.Errorf("%s: got %+v, want an ended outage with reported failures and no estimated ones", name, o)
				}
			}
		})
	}
}

func TestFailuresAfterADrainAreKeptWhenTheServiceIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		serving := registrytest.Service("web", "10.0.0.1:80")
		out := registrytest.Service("web", "10.0.0.1:80")
		drained(out.Endpoints[0])
		p := &pool{servers: make(map[uuid.UUID]*server)}
		s := p.start(t, loadstats.Requests{Done: 10}, registrytest.Settled(serving))
		defer s.stop()
		began := time.Now()
		advance(2 * time.Minute)
		s.Update(registrytest.Settled(out))
		advance(time.Second)
		s.set(loadstats.Requests{Done: 10, Failed: 10})
		s.Update(registrytest.Settled(serving))
		advance(time.Minute)
		s.Update(registrytest.Settled())
		advance(time.Second)
		if got := s.Outages("web", began); len(got) != 1 || got[0].Failed == 0 {
			t.Errorf("the outages are %+v, want one with failures", got)
		}
	})
}

func TestOutageIsShownWhileItLastsAndForgottenAfterADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := registrytest.Service("web", "10.0.0.1:80")
		broken.Endpoints[0].State, broken.Endpoints[0].Served = registry.StateDead, false
		broken.Last, broken.OutSince = broken.Endpoints[0], time.Now().Add(-time.Hour)
		p := &pool{servers: make(map[uuid.UUID]*server)}
		s := p.start(t, loadstats.Requests{}, registrytest.Settled(broken)) // a server that starts in the middle of it
		defer s.stop()
		advance(time.Minute)
		if got := s.Outages("", time.Now()); len(got) != 1 || !got[0].End.IsZero() || !got[0].Begin.Equal(broken.OutSince) {
			t.Errorf("there are %+v", got)
		}
		s.Update(registrytest.Settled()) // gossip has forgotten it
		advance(time.Second)
		if got := s.Outages("", time.Now().Add(-time.Hour)); len(got) != 1 || got[0].End.IsZero() {
			t.Errorf("once the service is forgotten there are %+v", got)
		}
		advance(outageRetention)
		f := New(Options{PastOutages: s.kept})
		f.SaveOutages = func(all map[string]client.Outage) { s.kept = all }
		f.archiveOutage(&outage{service: "api", begin: time.Now()}, Up, time.Now(), time.Now())
		if len(s.kept) != 1 {
			t.Errorf("a day later there are %v", s.kept)
		}
	})
}

func withOnlyEndpoint(change func(*registry.Endpoint)) *registry.Snapshot {
	s := registrytest.Service("web", "10.0.0.1:80")
	if change(s.Endpoints[0]); !s.Endpoints[0].Served {
		s.Last = s.Endpoints[0]
	}
	return registrytest.Settled(s)
}

func TestCrashSoonAfterAnOperatorsOutageIsAnOutageOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		working := func(*registry.Endpoint) {}
		died := func(h *registry.Endpoint) { h.State, h.Served = registry.StateDead, false }
		p := &pool{servers: make(map[uuid.UUID]*server)}
		s := p.start(t, loadstats.Requests{Done: 10}, withOnlyEndpoint(working))
		defer s.stop()
		advance(2 * time.Minute)
		began := time.Now()
		for _, change := range []func(*registry.Endpoint){drained, working, died, working} {
			s.Update(withOnlyEndpoint(change))
			advance(7 * time.Second)
		}
		advance(Interval) // The second outage has not ended yet, but a crash of the server must not lose it.

		var got []string
		for _, o := range s.Outages("web", began) {
			got = append(got, fmt.Sprintf("%s %s", o.Begin.Sub(began), o.Cause))
		}
		const want = "14s 10.0.0.1:80: its ports refuse connections, 0s 10.0.0.1:80: drained"
		if strings.Join(got, ", ") != want || len(s.kept) != 2 {
			t.Errorf("the outages are %q, and %d are kept for the next start", got, len(s.kept))
		}
	})
}

func TestHangsAndDrainsThatOnlyCallersNoticeAreOutages(t *testing.T) {
	working := func(*registry.Endpoint) {}
	for name, tt := range map[string]struct {
		change  func(*registry.Endpoint)
		callers client.Callers
		hangs   bool
		want    string
	}{
		"a hang":                  {working, client.Callers{}, true, hangCause},
		"a drain without callers": {drained, client.Callers{}, false, ""},
		"a drain with a caller":   {drained, client.Callers{Requests: 1, ServerErrors: 1}, false, "10.0.0.1:80: drained"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			store := New(Options{
				TakeRequests: func() map[string]loadstats.Requests { return nil },
				MaxFailed:    0.1,
				SaveOutages:  func(map[string]client.Outage) {},
			})
			for _, change := range []func(*registry.Endpoint){working, tt.change, working} {
				store.Observe(withOnlyEndpoint(change), time.Now())
				time.Sleep(2 * time.Second)
			}
			hanging := make(map[string]time.Time)
			if tt.hangs {
				hanging["web"] = began
			}
			store.closePoint(nil, map[string]client.Callers{"web": tt.callers}, hanging, time.Now())
			var got string
			for _, o := range store.Outages("web", began) {
				got += o.Cause
			}
			if got != tt.want {
				t.Errorf("%s: the outages are %q, want %q", name, got, tt.want)
			}
		})
	}
}
