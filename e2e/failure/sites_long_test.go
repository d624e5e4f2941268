package failure

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/grpcapps"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// These are the machines of the two sites. Each EDS server's machine also runs an Envoy, and so does euEdge.
const euServer, euEdge, usServer = "10.0.0.5", "10.0.0.6", "10.1.0.5"

var (
	euWebs = []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"}
	usWebs = []string{"10.1.0.11", "10.1.0.12"}
	euSite = slices.Concat([]string{euServer, euEdge}, euWebs)
	usSite = slices.Concat([]string{usServer}, usWebs)
)

// failoverTimeout limits each wait for the fleet to react. It is far below the ten minutes of the guard.
const failoverTimeout = 3 * time.Minute

// twoSites is the fleet of the page, in which the service shop has three endpoints in eu and two in us.
type twoSites struct {
	*lan.Machines
	hostByID map[string]string // The machine of each endpoint, by the ID with which it responds.
}

// newTwoSites runs the commands of the page, and waits until both EDS servers serve all endpoints.
func newTwoSites(t *testing.T) twoSites {
	t.Helper()
	s := twoSites{lan.New(t, slices.Concat(euSite, usSite)...), make(map[string]string)}
	line := func(prefix string) string { return docs.Command(t, docs.RegionsSection, prefix) }
	joinEU, joinUS := line("rollcall join 10.0.0.5 TOKEN --region eu"), line("rollcall join 10.0.0.5 TOKEN --region us")

	eu := s.StartFirstServer(euServer, line("rollcall eds --ip 10.0.0.5"))
	s.Script(euServer, line("rollcall join --region eu"))
	s.JoinWithToken(usServer, joinUS, s.Script(euServer, line("rollcall invite --role eds")+" --yes"))
	us := s.StartOn(usServer, line("rollcall eds"))
	harness.AwaitLog(t, us, "gossip has settled")
	s.JoinWithToken(euEdge, joinEU, s.Script(euServer, "rollcall invite --role envoy"))
	for i, host := range slices.Concat(euWebs, usWebs) {
		join := joinUS
		if slices.Contains(euWebs, host) {
			join = strings.Replace(joinEU, "eu-1a", "eu-1"+string(rune('a'+i)), 1)
		}
		s.JoinWithToken(host, join, s.Script(euServer, "rollcall invite"))
		s.StartOn(host, line("rollcall upstream -p 8081 --service shop"))
	}
	for _, host := range slices.Concat(euWebs, usWebs) {
		client := testfleet.NewClientVia(s.Addr(host)+":8081", false, s.Dialer(host))
		s.eventually(func(ctx context.Context) error {
			answer := client.Get(ctx)
			s.hostByID[answer.ID()] = host
			return answer.Failure()
		})
	}
	delete(s.hostByID, "")
	must.NoError(t, eu.Stop(harness.Context(t)))
	harness.AwaitLog(t, s.StartOn(euServer, line("rollcall eds --ip 10.0.0.5 --near")), "gossip has settled")
	must.NoError(t, us.Stop(harness.Context(t)))
	harness.AwaitLog(t, s.StartOn(usServer, line("rollcall eds --near")), "gossip has settled")
	s.awaitServed(euServer, 5)
	s.awaitServed(usServer, 5)
	return s
}

func (s twoSites) eventually(check func(context.Context) error) {
	s.T.Helper()
	must.NoError(s.T, localfleet.Eventually(harness.ContextFor(s.T, failoverTimeout), check))
}

// awaitOutputOn repeats a command on an EDS server's machine until check accepts its output. The command asks that
// server, and may exit with any code.
func (s twoSites) awaitOutputOn(server, command string, check func(output string) error) {
	s.T.Helper()
	s.eventually(func(ctx context.Context) error {
		time.Sleep(250 * time.Millisecond) // Each attempt starts several processes.
		output, err := s.TryScript(ctx, server, command+" --server "+server+" || true")
		if err != nil {
			return err
		}
		return check(output)
	})
}

// awaitCount waits until a text occurs n times in an EDS server's list of the endpoints.
func (s twoSites) awaitCount(server, text string, n int) {
	s.T.Helper()
	s.awaitOutputOn(server, "rollcall hosts shop -o json", func(output string) error {
		if got := strings.Count(strings.ReplaceAll(output, " ", ""), text); got != n {
			return fmt.Errorf("%s occurs %d times, want %d:\n%s", text, got, n, output)
		}
		return nil
	})
}

func (s twoSites) awaitServed(server string, n int) {
	s.T.Helper()
	s.awaitCount(server, `"served":true`, n)
}

// setPower disconnects machines or reconnects them, which looks to all others like a loss of power and a restart.
func (s twoSites) setPower(on bool, hosts []string) {
	s.T.Helper()
	for _, host := range hosts {
		must.NoError(s.T, s.Network.Cut(harness.Context(s.T), s.Index[host], !on))
	}
}

// partition drops all packets between each of the hosts and the others. Without others, it restores the hosts' links.
func (s twoSites) partition(hosts, others []string) {
	s.T.Helper()
	var indexes []int
	for _, other := range others {
		indexes = append(indexes, s.Index[other])
	}
	for _, host := range hosts {
		must.NoError(s.T, s.Network.Partition(harness.Context(s.T), s.Index[host], indexes...))
	}
}

// siteLoad sends POST requests through one Envoy. Unlike localfleet.Load, it keeps its rate while requests hang, as
// those to a machine without power do. The client's timeout limits their number.
type siteLoad struct {
	sites twoSites
	stop  func() // Ends the load, and waits for the requests in flight.

	mu      sync.Mutex
	answers localfleet.Answers
}

const siteLoadInterval = 40 * time.Millisecond

// startEnvoy starts an Envoy on a host, connected to the given EDS server if there is one, and then a load through it.
func (s twoSites) startEnvoy(host, server string) *siteLoad {
	s.T.Helper()
	command := docs.Command(s.T, docs.RegionsSection, "rollcall envoy run")
	if server != "" {
		command += " --eds " + server + ":18000"
	}
	envoy := s.StartOn(host, command)
	client := testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, true, s.Dialer(host)).
		WithHost("shop").WithPost()
	must.NoError(s.T, envoy.Await(harness.Context(s.T), func(ctx context.Context) error {
		return client.Get(ctx).Failure()
	}))

	var requests sync.WaitGroup
	ctx, cancel := context.WithCancel(s.T.Context())
	l := &siteLoad{sites: s, stop: func() { cancel(); requests.Wait(); client.Close() }}
	s.T.Cleanup(l.stop)
	requests.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(siteLoadInterval) {
			requests.Go(func() {
				answer := client.Get(context.WithoutCancel(ctx))
				l.mu.Lock()
				defer l.mu.Unlock()
				l.answers = append(l.answers, answer)
			})
		}
	})
	return l
}

// sentAfter returns the answers to the requests that were sent after a time, in the order in which they arrived.
func (l *siteLoad) sentAfter(since time.Time) localfleet.Answers {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.answers), func(a localfleet.Answer) bool { return a.Sent.Before(since) })
}

// awaitOnly waits until 50 new requests in a row have been answered by exactly these machines, and returns when the
// first of them was sent.
func (l *siteLoad) awaitOnly(hosts []string) (first time.Time) {
	l.sites.T.Helper()
	const inARow = 50
	since := time.Now()
	l.sites.eventually(func(context.Context) error {
		time.Sleep(siteLoadInterval)
		answers, counts := l.sentAfter(since), make(map[string]int)
		latest := answers[max(0, len(answers)-inARow):]
		for _, answer := range latest {
			counts[l.sites.hostByID[answer.ID()]]++
		}
		if len(latest) < inARow || !slices.Equal(slices.Sorted(maps.Keys(counts)), hosts) {
			return fmt.Errorf("the latest requests were answered by %v, want %v", counts, hosts)
		}
		first = latest[0].Sent
		return nil
	})
	return first
}

// assertNoFailuresAfter stops the load, and fails the test if a request that was sent after the time has failed.
func (l *siteLoad) assertNoFailuresAfter(since time.Time) {
	l.sites.T.Helper()
	l.stop()
	answers := l.sentAfter(since)
	if failed := answers.Failed(); len(failed) > 0 {
		l.sites.T.Errorf("%d of %d requests failed, the first after %s: %v",
			len(failed), len(answers), failed[0].Sent.Sub(since), failed[0].Failure())
	}
}

// startGRPCCaller starts a grpc-go application that calls shop from a host. It returns a function that makes 30 calls,
// and fails the test unless exactly the given machines answer them.
func (s twoSites) startGRPCCaller(host string) (awaitOnly func(hosts []string)) {
	s.T.Helper()
	program, args := s.Network.Command(s.Index[host], grpcapps.Build(s.T, callers.Go).Callers[callers.Go][0])
	c := must.Get(callers.Start(s.T.Context(), callers.Options{
		Command:  append([]string{program}, args...),
		Target:   "xds:///shop",
		Rollcall: harness.Binary,
		Flags:    []string{"--joined", s.JoinedDir(host)},
		Dir:      s.T.TempDir(),
		Log:      s.T.Output(),
	}))(s.T)
	s.T.Cleanup(c.Stop)
	return func(hosts []string) {
		s.T.Helper()
		var want []string
		for _, host := range hosts {
			want = append(want, s.Addr(host)+":8081")
		}
		slices.Sort(want)
		s.eventually(func(context.Context) error {
			counts, err := c.Calls(30)
			if err == nil && !slices.Equal(slices.Sorted(maps.Keys(counts)), want) {
				err = fmt.Errorf("the results of the gRPC calls are %v, want answers from %v", counts, want)
			}
			return err
		})
	}
}

// The time until both guards have released the endpoints, which this test logs, is the figure in
// docs/balancing.md.
func TestReleaseSiteThatLosesMostOfAServiceFailsOver(t *testing.T) {
	harness.Parallel(t)
	s := newTwoSites(t)
	load, awaitGRPC := s.startEnvoy(euEdge, ""), s.startGRPCCaller(euEdge)
	load.awaitOnly(euWebs)
	awaitGRPC(euWebs)

	lost := time.Now()
	s.setPower(false, euWebs)
	s.awaitServed(euServer, 2)
	s.awaitServed(usServer, 2)
	t.Logf("both guards had released the endpoints after %s", time.Since(lost))
	failedOver := load.awaitOnly(usWebs)
	awaitGRPC(usWebs)
	t.Logf("gRPC calls succeeded at the other site after at most %s", time.Since(lost))

	returned := time.Now()
	s.setPower(true, euWebs)
	t.Logf("traffic was local again after %s", load.awaitOnly(euWebs).Sub(returned))
	awaitGRPC(euWebs)

	load.assertNoFailuresAfter(failedOver)
	failed, lastFailure := 0, time.Duration(0)
	for _, answer := range load.sentAfter(lost) {
		// A request that waited for its machine to return would have failed after a real loss of power.
		waited := answer.Sent.Before(failedOver) && answer.Received.After(returned)
		if answer.Failure() != nil || waited {
			failed, lastFailure = failed+1, max(lastFailure, answer.Sent.Sub(lost))
		}
	}
	t.Logf("%d requests through Envoy failed, the last of them sent %s after the loss", failed, lastFailure)
	// Envoy must fail over by itself. If it waited for the guard, all requests of at least 5 s would fail.
	if limit := int(3 * time.Second / siteLoadInterval); failed > limit {
		t.Errorf("%d requests through Envoy failed, want at most the %d that are sent in 3 s", failed, limit)
	}
}

func TestReleaseEndpointsThatOnlyTheServersMachineCannotReachStayInService(t *testing.T) {
	harness.Parallel(t)
	s := newTwoSites(t)
	cutOff, eu, us := s.startEnvoy(euServer, euServer), s.startEnvoy(euEdge, euServer), s.startEnvoy(usServer, euServer)
	start := time.Now()
	assertAllGetTraffic := func() {
		t.Helper()
		cutOff.awaitOnly(usWebs)
		// A wrong release would follow once the last successes of the Envoy that is cut off have expired, after 10 s.
		time.Sleep(15 * time.Second)
		s.awaitServed(euServer, 5)
		eu.awaitOnly(euWebs)
		us.awaitOnly(usWebs)
	}

	s.partition(euWebs, []string{euServer})
	s.awaitCount(euServer, `"state":"contradicted"`, 3)
	assertAllGetTraffic()

	// Now no member reaches them either, so only the successes of the Envoy on euEdge show that they are alive.
	s.partition(euWebs, append([]string{euServer}, usSite...))
	s.awaitCount(euServer, `"state":"silent"`, 3)
	assertAllGetTraffic()

	eu.assertNoFailuresAfter(start)
	us.assertNoFailuresAfter(start)
}

func TestLongSitesServeTheirOwnRequestsWhileTheLinkIsCut(t *testing.T) {
	harness.Parallel(t)
	s := newTwoSites(t)
	// The Envoy in us picks either EDS server. The one in eu must not, because the status in us would then also list it
	// as cut off, which the page does not show.
	eu, us := s.startEnvoy(euEdge, euServer), s.startEnvoy(usServer, "")
	start := time.Now()
	awaitStatus := func(server, prefix string) {
		t.Helper()
		s.awaitOutputOn(server, "rollcall status", func(output string) error {
			if !strings.HasPrefix(output, prefix) {
				return fmt.Errorf("the status on %s does not begin with %q:\n%s", server, prefix, output)
			}
			return nil
		})
		eu.awaitOnly(euWebs)
		us.awaitOnly(usWebs)
	}
	awaitStatus(euServer, "all is well")

	s.partition(usSite, euSite)
	awaitStatus(euServer, "problem: region us: all 2 endpoints")
	// The page shows a terminal, where line breaks take the place of semicolons.
	shown := docs.Printed(t, docs.RegionsSection, "rollcall status")
	s.awaitOutputOn(usServer, "rollcall status", func(output string) error {
		return shown.Compare(strings.ReplaceAll(output, ";", ""))
	})

	s.partition(usSite, nil)
	awaitStatus(euServer, "all is well")
	awaitStatus(usServer, "all is well")
	eu.assertNoFailuresAfter(start)
	us.assertNoFailuresAfter(start)
}
