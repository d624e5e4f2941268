package main

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

const reportWithin = 3 * time.Second

// reporter has an EDS server show what is wrong with the certificates of an Envoy. It sends nothing while all is well.
type reporter struct {
	servers func() []string // their APIs; none: not known
	envoy   envoy.Options
	logger  *slog.Logger
	failing bool // and the log says so
}

// run reports the problems that it receives, and again as long as they last, until ctx ends.
func (r *reporter) run(ctx context.Context, changed <-chan []client.CertificateProblem) {
	again := time.NewTicker(client.CertificatesEvery)
	defer again.Stop()
	var problems []client.CertificateProblem
	for {
		select {
		case problems = <-changed:
		case <-again.C:
			if len(problems) == 0 {
				continue
			}
		case <-ctx.Done():
			if len(problems) > 0 && !r.failing {
				_ = r.send(context.WithoutCancel(ctx), nil) // else the server forgets them by itself
			}
			return
		}
		err := r.send(ctx, problems)
		if err != nil && !r.failing && len(problems) > 0 && ctx.Err() == nil {
			r.logger.Warn("rollcall status does not show the problems of certificates yet", "err", err, "do", "name the API of an EDS server with --server")
		}
		r.failing = err != nil
	}
}

// send reads the files of TLS each time: they are renewed.
func (r *reporter) send(ctx context.Context, problems []client.CertificateProblem) error {
	servers := r.servers()
	if len(servers) == 0 {
		return fmt.Errorf("--eds %s does not say where an API is", r.envoy.EDS[0])
	}
	config, err := certs.Client(certs.Files{PeerCA: r.envoy.TLS.CA, Cert: r.envoy.TLS.Cert, Key: r.envoy.TLS.Key})
	if !reload.Usable(err) {
		return err
	}
	if config != nil {
		config.ServerName = r.envoy.TLS.Name
	}
	api, err := client.New(client.Options{Servers: servers, TLS: config, Timeout: reportWithin})
	if err != nil {
		return err
	}
	defer api.Close()
	if last := client.MaxCertificateProblems - 1; len(problems) > last+1 {
		problems = append(problems[:last:last], client.CertificateProblem{Name: "--tls-dir", Text: fmt.Sprintf("%d more problems are in the log", len(problems)-last)})
	}
	return api.ReportCertificates(ctx, client.CertificateReport{Node: r.envoy.NodeID, Listener: r.envoy.Listener.String(), Problems: problems})
}
