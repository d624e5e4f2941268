package status

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

var outageBegan = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// severityOf returns "problem", "note" or "", and the first finding of a kind.
func severityOf(in Input, kind finding.Kind) (string, client.Finding) {
	in.Snapshot = &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()}
	s := Evaluate(in)
	isKind := func(f client.Finding) bool { return f.Kind == string(kind) }
	if i := slices.IndexFunc(s.Problems, isKind); i >= 0 {
		return "problem", s.Problems[i]
	}
	if i := slices.IndexFunc(s.Notes, isKind); i >= 0 {
		return "note", s.Notes[i]
	}
	return "", client.Finding{}
}

func TestCutOffClientIsAProblemAndThenANote(t *testing.T) {
	for _, c := range []struct {
		kind      ledger.ClientKind
		age       time.Duration
		dismissed dismissal.Set
		want      string
	}{
		{ledger.KindEnvoy, 10*time.Minute - time.Second, nil, "problem"},
		{ledger.KindEnvoy, 10 * time.Minute, nil, "note"},
		{ledger.KindEnvoy, 70*time.Minute - time.Second, nil, "note"},
		{ledger.KindEnvoy, 70 * time.Minute, nil, ""},
		{ledger.KindGRPC, 0, nil, "note"},
		{ledger.KindPoller, 0, nil, "note"},
		{ledger.KindEnvoy, time.Minute, dismissal.Set{{Kind: "cut_off", Name: "edge@10.0.0.7", Through: outageBegan}}, ""},
		{ledger.KindEnvoy, time.Minute, dismissal.Set{{Kind: "cut_off", Through: outageBegan.Add(-time.Second)}}, "problem"},
	} {
		key := ledger.ClientKey{Node: "edge", Addr: netip.MustParseAddr("10.0.0.7"), Kind: c.kind}
		got, f := severityOf(Input{
			Now:       outageBegan.Add(c.age),
			CutOff:    []ledger.Vanished{{ClientKey: key, Host: "web-3", Heard: outageBegan, Since: outageBegan}},
			Dismissed: c.dismissed,
		}, finding.KindClientCutOff)
		if got != c.want {
			t.Errorf("%s after %v with dismissals %v: got %q, want %q", c.kind, c.age, c.dismissed, got, c.want)
		}
		if got != "" && (!strings.Contains(f.Text, "edge on web-3 (10.0.0.7)") || f.Then != "rollcall dismiss cut_off edge@10.0.0.7") {
			t.Errorf("the finding is %+v", f)
		}
		// No command lists a client that is not connected.
		if got != "" && (f.Command != "" || !strings.Contains(f.Text, "restart it if it hangs")) {
			t.Errorf("the advice is %+v", f)
		}
	}
}

func TestDifferentFlagsAreANoteAndAfterFiveMinutesAProblem(t *testing.T) {
	flags := []observed.ServerFlags{
		{Address: "10.0.0.1:7946", Started: outageBegan.Add(time.Minute), Values: map[string]string{"--near": "zone", "--guard": "0.5", "--new": "x"}},
		{Address: "10.0.0.2:7946", Started: outageBegan, Values: map[string]string{"--near": "zone", "--guard": "0.5"}},
		{Address: "10.0.0.3:7946", Started: outageBegan.Add(-time.Hour), Values: map[string]string{"--near": "off", "--guard": "0.5"}},
	}
	for age, want := range map[time.Duration]string{time.Minute: "note", 5*time.Minute - time.Second: "note", 5 * time.Minute: "problem"} {
		got, f := severityOf(Input{Now: outageBegan.Add(age), Flags: flags}, finding.KindFlagsDiffer)
		if got != want || !strings.HasPrefix(f.Text, "--near differs between EDS servers (off on 10.0.0.3:7946; zone on 10.0.0.1:7946, 10.0.0.2:7946)") {
			t.Errorf("after %v: got the %s %q, want a %s", age, got, f.Text, want)
		}
	}
	if got, f := severityOf(Input{Now: outageBegan, Flags: flags[:2]}, finding.KindFlagsDiffer); got != "" {
		t.Errorf("servers with the same flags cause the %s %q", got, f.Text)
	}
}

func TestDismissedServerDisappearsFromTheVerdictWhoeverReportsIt(t *testing.T) {
	const address = "10.0.0.3:7946"
	in := Input{
		Now: outageBegan, Server: client.Server{ID: "2"}, Snapshot: &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()},
		Servers: []observed.Server{{Address: address, LastContact: outageBegan}},
	}
	earlierRelease := Report{
		Server: client.Server{ID: "1"}, Settled: true, Problems: []client.Finding{{Kind: "silent", Name: address}}}
	verdict := func() client.Verdict {
		return MergeReports([]Report{ReportOf(in), earlierRelease}, []client.Server{{Address: address}})
	}
	if v := verdict(); len(v.Problems) != 1 || v.Problems[0].Then != "rollcall dismiss silent "+address {
		t.Fatalf("before the dismissal the problems are %+v", v.Problems)
	}
	// The clock of the server that takes the request is behind.
	d, found := Dismiss([]Report{ReportOf(in), earlierRelease}, dismissal.Dismissal{Kind: "silent", Through: outageBegan.Add(-time.Minute)})
	in.Dismissed = d
	if v := verdict(); len(found) != 1 || len(v.Problems) != 0 {
		t.Errorf("after dismissing %+v the problems are %+v", found, v.Problems)
	}
}

func TestDismissCommandQuotesUntrustedNames(t *testing.T) {
	got := finding.DismissCommand(client.Subject{Kind: "cut_off", Service: "a b", Name: "-x'; reboot"})
	if want := `rollcall dismiss cut_off --service 'a b' -- '-x'\''; reboot'`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRESTClientMayAcknowledgeInItsNextPoll(t *testing.T) {
	for age, want := range map[time.Duration]string{31 * time.Second: "", 33 * time.Second: "problem"} {
		envoy := ledger.Envoy{
			Transport: ledger.TransportREST, PollInterval: 30 * time.Second,
			Services: []ledger.Progress{{Name: "web", BehindSince: outageBegan}}}
		if got, _ := severityOf(Input{Now: outageBegan.Add(age), Envoys: []ledger.Envoy{envoy}}, finding.KindClientBehind); got != want {
			t.Errorf("after %v: got %q, want %q", age, got, want)
		}
	}
}
