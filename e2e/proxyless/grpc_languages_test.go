package proxyless

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/grpcapps"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// make test has the same for Go and Python.
func TestReleaseClientsInNodeAndJavaNeedNoProxy(t *testing.T) {
	harness.Parallel(t)
	needNoProxy(t, callers.Node, callers.Java)
}

func TestReleaseClientsInNodeAndJavaFollowADeploymentAfterTheDeathOfAnEDSServer(t *testing.T) {
	harness.Parallel(t)
	followAfterADeath(t, callers.Node, callers.Java)
}

// payments is a service with real servers, which callers in four languages call at once.
type payments struct {
	*harness.Fleet
	programs *callers.Programs
	backends []callers.Backend
	callers  map[string]grpcapps.Caller
}

func TestReleaseClientsOfFourLanguagesLoseNoCall(t *testing.T) {
	harness.Parallel(t)
	languages := []string{callers.Go, callers.Python, callers.Node, callers.Java}
	p := &payments{Fleet: harness.New(t), programs: grpcapps.Build(t, languages...), callers: make(map[string]grpcapps.Caller)}
	server := p.AddEDS()
	for _, weight := range []string{"1", "1", "8"} {
		p.start(harness.FreePort(t), "--weight", weight)
	}
	p.served()
	for _, language := range languages {
		p.callers[language] = grpcapps.StartCaller(p.Fleet, grpcapps.CallerOptions(p.Fleet, p.programs.Callers[language]))
		p.callers[language].AwaitBackends(p.addresses()...)
	}
	for _, c := range p.callers {
		c.Begin(500)
	}
	for _, c := range p.callers {
		assertSpreadByWeight(c, p.backends[0].Addr, p.backends[1].Addr, p.backends[2].Addr)
	}

	p.during("a rolling restart", 0, func() {
		for _, b := range p.backends {
			must.NoError(t, b.Stop(harness.Context(t)))
			p.backends = p.backends[1:]
			p.start(b.Port)
			p.served()
		}
	})
	p.during("a restart of the EDS server", 0, func() {
		server.Kill()
		p.AddEDS()
		p.served()
	})
	p.during("the death of a server", 1, func() { // the call in flight
		p.backends[0].Kill()
		p.backends = p.backends[1:]
		p.served()
	})
	p.start(harness.FreePort(t))
	for _, c := range p.callers {
		c.AwaitBackends(p.addresses()...)
	}
}

func (p *payments) start(port int, flags ...string) {
	p.T.Helper()
	b := must.Get(p.programs.StartBackend(p.Local, "payments", port, flags...))(p.T)
	p.T.Cleanup(b.Kill)
	p.backends = append(p.backends, b)
}

func (p *payments) addresses() (list []string) {
	for _, b := range p.backends {
		list = append(list, b.Addr)
	}
	return list
}

// served waits until the EDS server serves exactly the backends.
func (p *payments) served() {
	p.T.Helper()
	p.Eventually("the backends are served", func(ctx context.Context) error {
		service, err := p.API.Service(ctx, "payments")
		served := 0
		for _, h := range service.Hosts {
			if h.Served {
				served++
			}
		}
		if err == nil && served != len(p.backends) {
			err = fmt.Errorf("%d of %d", served, len(p.backends))
		}
		return err
	})
}

// during fails the test if more calls of one caller fail while something happens, or if one takes
// long.
func (p *payments) during(what string, most int, happens func()) {
	p.T.Helper()
	loads, stalls := make(map[string]*callers.Load), harness.StartStallMeter(p.T)
	for language, c := range p.callers {
		loads[language] = c.StartLoad()
	}
	happens()
	time.Sleep(time.Second) // The load continues for a while, because a failure can follow its cause late.
	for language, l := range loads {
		calls := must.Get(l.Stop())(p.T)
		failed, longest := 0, time.Duration(0)
		for _, c := range calls {
			if c.Failed() {
				failed++
			}
			longest = max(longest, stalls.Elapsed(c.Sent, c.Received))
		}
		p.T.Logf("%s, %s: %d calls, %d failed, the longest took %s", what, language, len(calls), failed, longest)
		if failed > most || longest > 5*time.Second {
			p.T.Errorf("%s, %s: %d of %d calls failed, want %d at most; the longest took %s", what, language, failed, len(calls), most, longest)
		}
	}
}
