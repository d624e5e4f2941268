package verdict_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/status/verdict"
)

// twoServers is a Cache with the inputs of its own EDS server and of one other.
type twoServers struct {
	*verdict.Cache
	gauge        prometheus.Collector
	local, other status.Input
	cost         time.Duration // How long the local input takes to compute.
	isOtherHung  bool
	computed     int
}

func inputOf(id string) status.Input {
	snap := &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()}
	return status.Input{Now: time.Now(), Server: client.Server{ID: id}, GossipAddr: id + ":7946", Snapshot: snap}
}

func withTwoServers(t *testing.T, test func(*testing.T, *twoServers)) {
	synctest.Test(t, func(t *testing.T) {
		s := &twoServers{local: inputOf("a"), other: inputOf("b")}
		s.Cache = verdict.NewCache(verdict.Sources{Local: s.localInput, Peers: s.peerReports})
		s.gauge = s.Gauge()
		go s.Run(t.Context())
		test(t, s)
	})
}

func (s *twoServers) localInput(time.Time) status.Input {
	s.computed++
	time.Sleep(s.cost)
	return s.local
}

func (s *twoServers) peerReports(context.Context) (reports []status.Report, unreachable []client.Server, err error) {
	if s.isOtherHung {
		time.Sleep(2 * time.Second)
		return nil, []client.Server{{ID: "b", Address: "b:7946"}}, nil
	}
	sent, err := json.Marshal([]status.Report{status.ReportOf(s.other)})
	if err == nil {
		err = json.Unmarshal(sent, &reports)
	}
	return reports, nil, err
}

// scrape returns the values of the gauge by "kind/service/subject".
func (s *twoServers) scrape(t *testing.T) map[string]float64 {
	t.Helper()
	metrics := prometheus.NewPedanticRegistry()
	metrics.MustRegister(s.gauge)
	families, err := metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := make(map[string]float64)
	for _, m := range families[0].GetMetric() {
		var labels []string
		for _, label := range m.GetLabel() {
			labels = append(labels, label.GetValue())
		}
		values[strings.Join(labels, "/")] = m.GetGauge().GetValue()
	}
	return values
}

func (s *twoServers) expectProblems(t *testing.T, problems ...string) {
	t.Helper()
	want := map[string]float64{"none//": 0}
	for _, p := range problems {
		want[p] = 1
	}
	if got := s.scrape(t); !maps.Equal(got, want) {
		t.Errorf("the gauge is %v, want %v", got, want)
	}
}

func loseAgent(in *status.Input, machine string) {
	in.LostAgents = append(in.LostAgents, observed.LostAgent{Machine: machine, Since: in.Now})
}

func TestGaugeHasTheProblemsOfAllServersUntilTheyAreDismissed(t *testing.T) {
	withTwoServers(t, func(t *testing.T, s *twoServers) {
		s.expectProblems(t)
		loseAgent(&s.local, "web-1")
		loseAgent(&s.other, "web-1")
		s.other.NotifyError = "no such channel"
		time.Sleep(time.Second)
		s.expectProblems(t, "no_agent//web-1", "unsent//b:7946")
		s.local.Dismissed = dismissal.Set{{Kind: "no_agent", Through: time.Now()}}
		time.Sleep(time.Second)
		s.expectProblems(t, "unsent//b:7946")
	})
}

func TestGaugeHasAHundredSeriesOfAKindAndCountsTheRest(t *testing.T) {
	withTwoServers(t, func(t *testing.T, s *twoServers) {
		want := map[string]float64{"none//": 0, "no_agent/(others)/": 30}
		for i := 129; i >= 0; i-- {
			machine := fmt.Sprintf("web-%03d", i)
			loseAgent(&s.other, machine)
			if i < 100 {
				want["no_agent//"+machine] = 1
			}
		}
		if got := s.scrape(t); !maps.Equal(got, want) {
			t.Errorf("the gauge is %v", got)
		}
	})
}

func TestOddNamesDoNotFailTheScrape(t *testing.T) {
	withTwoServers(t, func(t *testing.T, s *twoServers) {
		long := strings.Repeat("x", 300)
		for _, machine := range []string{"a\xff", "a\xfe", long + "1", long + "2"} {
			loseAgent(&s.local, machine)
		}
		s.expectProblems(t, "no_agent//a?", "no_agent//"+long)
	})
}

func TestVerdictIsComputedOnlyForReadersAndLessOftenIfItIsSlow(t *testing.T) {
	withTwoServers(t, func(t *testing.T, s *twoServers) {
		time.Sleep(time.Hour)
		if s.computed != 0 {
			t.Errorf("%d verdicts were computed without a reader", s.computed)
		}
		s.cost = time.Second / 2
		for range 60 {
			s.Get(t.Context())
			time.Sleep(time.Second)
		}
		if s.computed != 3 {
			t.Errorf("%d verdicts were computed in a minute, want one every 20 s", s.computed)
		}
	})
}

func TestHungServerBlocksNeitherScrapesNorLocalProblems(t *testing.T) {
	withTwoServers(t, func(t *testing.T, s *twoServers) {
		s.expectProblems(t)
		s.isOtherHung = true
		time.Sleep(time.Second)
		s.expectProblems(t) // The scrape returns the previous verdict.
		s.Get(t.Context())
		s.expectProblems(t, "silent//b:7946")
		loseAgent(&s.local, "web-1")
		time.Sleep(time.Minute) // A rare scrape waits for the new verdict.
		s.expectProblems(t, "silent//b:7946", "no_agent//web-1")
	})
}
