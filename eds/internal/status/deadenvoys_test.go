package status

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

var (
	edgeAddr     = netip.MustParseAddr("10.0.0.7")
	edgeListener = netip.MustParseAddrPort("0.0.0.0:443")
)

func deadEdge(since time.Time, supervision observed.Supervision) []observed.DeadEnvoy {
	d := observed.DeadEnvoy{Host: "web-1", Since: since, Supervision: supervision}
	d.Node, d.Addr = "edge", edgeAddr
	return []observed.DeadEnvoy{d}
}

func TestDeadEnvoyIsAProblemThatSaysWhatIsKnown(t *testing.T) {
	for want, supervision := range map[string]observed.Supervision{
		"disconnected 20s ago, and no Envoy is left;":       {},
		"disconnected 20s ago without shutting down, and":   {Listener: edgeListener},
		"exited unexpectedly 20s ago (signal: killed), and": {Listener: edgeListener, ExitCause: "signal: killed"},
	} {
		in := inputWithSites()
		in.DeadEnvoys = deadEdge(in.Now.Add(-20*time.Second), supervision)
		requireOnlySiteFinding(t, Evaluate(in).Problems, "Envoy edge on web-1 (10.0.0.7) "+want)
		requireOnlySiteFinding(t, Evaluate(in).Problems, "run `journalctl -u rollcall-envoy` on web-1")
	}
}

func TestCrashLoopThatEndsInDeathIsOneProblem(t *testing.T) {
	in := inputWithSites()
	loopBegan := in.Now.Add(-time.Minute)
	in.ReportedEnvoys = []client.ReportedEnvoy{
		{Node: "edge", Address: edgeAddr, Listener: edgeListener.String(), Problem: "keeps exiting", ProblemSince: loopBegan},
	}
	in.DeadEnvoys = deadEdge(in.Now.Add(-20*time.Second), observed.Supervision{Listener: edgeListener})
	requireOnlySiteFinding(t, Evaluate(in).Problems, "keeps exiting")
	in.Dismissed = dismissal.Set{{Kind: "envoy", Name: "edge@10.0.0.7:443", Through: loopBegan}}
	requireOnlySiteFinding(t, Evaluate(in).Problems, "without shutting down")
	in.Dismissed[0].Through = in.Now
	if problems := Evaluate(in).Problems; len(problems) > 0 {
		t.Errorf("after the dismissal, the problems are %+v", problems)
	}
}

func TestDeadEnvoyIsTheCauseOfItsMachinesFailingAddress(t *testing.T) {
	site := siteSince("a.test", client.SiteDegraded, time.Now())
	site.MainAddresses = map[netip.Addr]netip.Addr{site.Addresses[0].Address: edgeAddr}
	in := inputWithSites(site)
	in.DeadEnvoys = deadEdge(in.Now, observed.Supervision{Listener: edgeListener})
	in.Snapshot = settled(service("shop", // The machine's endpoints are down too, which explains neither problem.
		endpoint("10.0.0.1:80", registry.StateHealthy, true),
		endpoint("10.0.0.7:80", registry.StateDead, false),
		endpoint("10.0.0.7:81", registry.StateDead, false)))
	problems := Evaluate(in).Problems
	if len(problems) != 2 || problems[0].Because != "" || problems[1].Because != "envoy edge@10.0.0.7:443" {
		t.Errorf("the problems are %+v", problems)
	}
}

func TestFailingAddressAffectsOnlyTheSitesThatHaveWorkedThere(t *testing.T) {
	worked, stray := siteSince("a.test", client.SiteDegraded, time.Now()), siteSince("b.test", client.SiteDegraded, time.Now())
	stray.StrayAddresses = []netip.Addr{stray.Addresses[0].Address}
	if got := Evaluate(inputWithSites(worked, stray)).Problems[0].Affects; got == nil || !slices.Equal(got.Sites, []string{"a.test"}) {
		t.Errorf("the problem affects %+v", got)
	}
	if got := Evaluate(inputWithSites(stray)).Problems[0].Affects; got != nil {
		t.Errorf("an address that never worked affects %+v", got)
	}
}

func TestRecoveringAddressGetsNoAdviceToRepairIt(t *testing.T) {
	site := siteSince("a.test", client.SiteDegraded, time.Now())
	site.RecoveringAddresses = []netip.Addr{site.Addresses[0].Address}
	in := inputWithSites(site)
	in.Envoys = []ledger.Envoy{{Node: "edge", Host: "web-1", IsEdge: true}}

	const want = "the last check there passed, so this may already be over"
	if problems := Evaluate(in).Problems; len(problems) != 1 || problems[0].Advice != want {
		t.Errorf("the problems are %+v, want one with the advice %q", problems, want)
	}
}

func TestAdviceForAFailingAddressSaysWhetherItsEnvoyIsConnected(t *testing.T) {
	const connected = "; its Envoy is connected, so check its firewall, Envoy's settings and the DNS record"
	const notConnected = "; its Envoy is not connected; run `journalctl -u rollcall-envoy` on web-1"
	const unknown = "; check its Envoy, its firewall and the DNS record" + "; run `journalctl -u rollcall-envoy` on web-1"
	envoyOn := func(host string, isEdge bool) []ledger.Envoy {
		return []ledger.Envoy{{Node: "edge", Host: host, IsEdge: isEdge}}
	}
	for name, tt := range map[string]struct {
		elsewhere                          []ledger.Envoy
		hasTooMany, isSilent, hasNoMachine bool
		want                               string
	}{
		"the other server has it":        {elsewhere: envoyOn("web-1", true), want: connected},
		"only another machine has one":   {elsewhere: envoyOn("web-2", true), want: notConnected},
		"only the Envoy for calls is up": {elsewhere: envoyOn("web-1", false), want: notConnected},
		"the other has too many to list": {elsewhere: envoyOn("web-2", true), hasTooMany: true, want: unknown},
		"the other server has no Envoy":  {want: notConnected},
		"the other server is silent":     {isSilent: true, want: unknown},
		"no machine has the address":     {hasNoMachine: true, want: "; check its Envoy, its firewall and the DNS record"},
	} {
		t.Run(name, func(t *testing.T) {
			in, other := inputWithSites(siteSince("a.test", client.SiteDegraded, time.Now())), inputWithSites()
			in.Servers = []observed.Server{{Reached: true, Agrees: true}}
			other.Server.ID, other.Envoys = "other", tt.elsewhere
			if tt.hasNoMachine {
				in.Sites[0].Addresses[0].Machine = ""
			}
			reports := []Report{ReportOf(in), ReportOf(other)}
			if tt.hasTooMany {
				reports[1].EnvoyMachines = nil
			}
			if tt.isSilent {
				reports = reports[:1]
			}
			if problems := MergeReports(reports, nil).Problems; len(problems) != 1 || !strings.HasSuffix(problems[0].Text, tt.want) {
				t.Errorf("the problems are %+v, want one that ends with %q", problems, tt.want)
			}
		})
	}
}
