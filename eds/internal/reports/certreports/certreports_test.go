package certreports_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/certreports"
)

var (
	start = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	from  = netip.MustParseAddr("10.0.0.8")
)

func reportWithProblems(node string, names ...string) client.CertificateReport {
	r := client.CertificateReport{Node: node, Listener: "0.0.0.0:443"}
	for _, name := range names {
		r.Problems = append(r.Problems, client.CertificateProblem{Name: name, Text: "it has ended"})
	}
	return r
}

func TestProblemLastsAsLongAsItIsReported(t *testing.T) {
	var table certreports.Table
	later := start.Add(client.CertificatesEvery)
	if err := errors.Join(table.Put(start, from, reportWithProblems("a", "x", "y")), table.Put(start, from, reportWithProblems("b", "x")),
		table.Put(later, from, reportWithProblems("a", "y", "z")), table.Put(later, from, reportWithProblems("b"))); err != nil {
		t.Fatal(err)
	}
	got := table.Problems(later.Add(3 * client.CertificatesEvery))
	if len(got) != 2 || got[0].Name != "y" || !got[0].Since.Equal(start) || got[1].Name != "z" || !got[1].Since.Equal(later) {
		t.Errorf("problems %+v", got)
	}
	if got := table.Problems(later.Add(time.Minute)); len(got) > 0 {
		t.Errorf("an Envoy that has died has %+v", got)
	}
}

func TestReportsAreBounded(t *testing.T) {
	var table certreports.Table
	if err := table.Put(start, from, reportWithProblems("a", make([]string, client.MaxCertificateProblems+1)...)); err == nil {
		t.Error("any number of problems is taken")
	}
	var err error
	for i := 0; err == nil && i < 100; i++ {
		err = table.Put(start, from, reportWithProblems(fmt.Sprint(i), strings.Repeat("x", 1<<20)))
	}
	if !errors.Is(err, certreports.ErrFull) || len(table.Problems(start)[0].Name) > 1<<10 {
		t.Errorf("one address takes any room: %v", err)
	}
	if err := errors.Join(table.Put(start, from, reportWithProblems("0", "y")), table.Put(start, from.Next(), reportWithProblems("a", "y"))); err != nil {
		t.Errorf("an Envoy that is known, or another machine: %v", err)
	}
}
