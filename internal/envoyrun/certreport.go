package envoyrun

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// certProblemReporter sends an Envoy's certificate problems to an EDS server, so that rollcall status can show them. It
// sends nothing while there are no problems.
type certProblemReporter struct {
	servers func() []string // Returns the EDS servers' API addresses, or nil if they are unknown.
	envoy   envoy.Options
	logger  *slog.Logger
	failing bool // Whether the last report failed. Used to log a failure only once.
}

// run sends each list of problems that it receives, and repeats it periodically while the problems persist. When ctx is
// done, it clears the report, unless another generation has taken over, and returns.
func (r *certProblemReporter) run(ctx context.Context, changed <-chan []client.CertificateProblem) {
	repeat := time.NewTicker(client.CertificatesEvery)
	defer repeat.Stop()
	var problems []client.CertificateProblem
	for {
		select {
		case problems = <-changed:
		case <-repeat.C:
			if len(problems) == 0 {
				continue
			}
		case <-ctx.Done():
			if len(problems) > 0 && !r.failing && !errors.Is(context.Cause(ctx), errRetired) {
				// If this fails, the server expires the report on its own.
				_ = r.send(context.WithoutCancel(ctx), nil)
			}
			return
		}
		err := r.send(ctx, problems)
		if ctx.Err() != nil { // The server may have stored a report that was interrupted, so it must still be cleared.
			continue
		}
		if err != nil && !r.failing && len(problems) > 0 {
			r.logger.Warn("cannot report certificate problems, so rollcall status does not show them yet",
				"err", err, "do", "set --server to the API address of an EDS server")
		}
		r.failing = err != nil
	}
}

// send reports problems to an EDS server.
func (r *certProblemReporter) send(ctx context.Context, problems []client.CertificateProblem) error {
	servers := r.servers()
	if len(servers) == 0 {
		return fmt.Errorf("cannot derive an API address from --eds %s", strings.Join(r.envoy.EDS, ","))
	}
	api, err := newReportClient(r.envoy.TLS, servers)
	if err != nil {
		return err
	}
	defer api.Close()
	// If there are too many problems, use the report's last entry to count the rest.
	if last := client.MaxCertificateProblems - 1; len(problems) > last+1 {
		problems = append(problems[:last:last], client.CertificateProblem{
			Name: "--tls-dir",
			Text: fmt.Sprintf("%d more problems are in the log", len(problems)-last),
		})
	}
	return api.ReportCertificates(ctx,
		client.CertificateReport{Node: r.envoy.NodeID, Listener: r.envoy.Listener.String(), Problems: problems})
}
