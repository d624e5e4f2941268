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
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
)

func TestRejectedRegistrationIsAProblemOnlyWithoutAnEndpoint(t *testing.T) {
	now, sender := time.Now(), netip.MustParseAddr("10.0.0.7")
	retried := registrytest.Service("retried", "10.0.0.7:80")
	retried.Endpoints[0].Started = now.Add(time.Second)
	in := Input{Now: now, Snapshot: registrytest.Settled(retried, registrytest.Service("served", "10.0.0.8:80"))}
	for _, service := range []string{"missing", "retried", "served"} {
		in.RejectedRegistrations = append(in.RejectedRegistrations,
			observed.RejectedRegistration{Service: service, Sender: sender, Reason: "Port is 0", Since: now, Last: now})
	}
	texts := func(findings []client.Finding) (list []string) {
		for _, f := range findings {
			if f.Kind == string(finding.KindRegistrationRejected) {
				list = append(list, f.Text)
			}
		}
		return list
	}
	const rest = ": a registration from 10.0.0.7 was rejected: Port is 0 (correct the request on that machine)"
	got := Evaluate(in)
	if !slices.Equal(texts(got.Problems), []string{"missing" + rest}) || !slices.Equal(texts(got.Notes), []string{"served" + rest}) {
		t.Errorf("the problems are %q, and the notes are %q", texts(got.Problems), texts(got.Notes))
	}
}

func TestReplacedServiceIsAProblemThatNamesBothServices(t *testing.T) {
	now := time.Now()
	got := Evaluate(Input{
		Now:      now,
		Snapshot: registrytest.Settled(registrytest.Service("admin", "10.0.0.7:80")),
		ReplacedServices: []observed.ReplacedService{
			{Addr: netip.MustParseAddrPort("10.0.0.7:80"), Service: "shop", Replacement: "admin", Since: now},
		},
	}).Problems
	if len(got) != 1 || !strings.HasPrefix(got[0].Text, "shop was still running at 10.0.0.7:80 when admin registered") {
		t.Errorf("the problems are %+v", got)
	}
}

func TestRejectedRegistrationCanBeDismissedUntilItHappensAnew(t *testing.T) {
	p := newPool(t)
	reject := func() {
		p.in.RejectedRegistrations = []observed.RejectedRegistration{
			{Service: "pya", Sender: netip.MustParseAddr("10.0.0.7"), Reason: "Port is 0", Since: p.in.Now, Last: p.in.Now},
		}
		p.expectProblem(time.Second, "rejected", "rollcall dismiss rejected --service pya 10.0.0.7")
	}
	reject()
	d, found := Dismiss([]Report{ReportOf(p.in)}, dismissal.Dismissal{Kind: "rejected", Service: "pya", Name: "10.0.0.7"})
	p.in.Dismissed = d
	if p.expectProblem(time.Hour, ""); len(found) != 1 {
		t.Errorf("dismissed %+v", found)
	}
	reject()
}
