package envoyrun

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestCertificateProblemsAreClearedIfTheStopInterruptsTheirReport(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	finished := make(chan struct{})
	var cleared atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var report client.CertificateReport
		if err := json.NewDecoder(r.Body).Decode(&report); err != nil {
			t.Error(err)
		}
		if len(report.Problems) == 0 {
			cleared.Store(true)
		} else {
			stop()
			<-finished
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	defer server.Close()
	defer close(finished)

	changed := make(chan []client.CertificateProblem, 1)
	changed <- []client.CertificateProblem{{Name: "old.crt", Text: "it has expired"}}
	reporter := certProblemReporter{
		servers: func() []string { return []string{server.URL} },
		logger:  slog.New(slog.DiscardHandler),
	}
	reporter.run(ctx, changed)
	if !cleared.Load() {
		t.Error("the report was not cleared")
	}
}
