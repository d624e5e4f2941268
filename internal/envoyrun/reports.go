package envoyrun

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyreport"
)

const reportTimeout = 3 * time.Second

// newReportClient returns an API client that has an Envoy's credentials. Each report gets a new one, because the TLS
// files may have been renewed.
func newReportClient(files envoy.TLS, servers []string) (*client.Client, error) {
	config, err := certs.Client(certs.Files{PeerCA: files.CA, Cert: files.Cert, Key: files.Key})
	if !reload.Usable(err) {
		return nil, err
	}
	if config != nil {
		config.ServerName = files.Name
	}
	return client.New(client.Options{Servers: servers, TLS: config, Timeout: reportTimeout})
}

// servicesByCluster returns the services whose clusters have another name.
func servicesByCluster(o envoy.Options) map[string]string {
	services := make(map[string]string)
	if len(o.Services) > 0 {
		services[envoyconfig.BackendCluster] = o.Services[0]
	}
	return services
}

// reportedServices returns envoyreport.Options.ServiceOf for the Envoy that o describes.
func reportedServices(o envoy.Options) map[string]string {
	serviceOf := servicesByCluster(o)
	// Envoy counts a TCP connection as a request that never gets a response.
	for _, listener := range o.TCP {
		serviceOf[listener.Service] = ""
	}
	return serviceOf
}

// reportOptions returns the options for reporting on the Envoy that o describes. Warnings go to out.
func reportOptions(o envoy.Options, servers func() []string, out io.Writer) envoyreport.Options {
	return envoyreport.Options{
		Node:      cmp.Or(o.NodeID, envoy.DefaultNodeID),
		Listener:  o.Listener.String(),
		Process:   o.ProcessID,
		ServiceOf: reportedServices(o),
		Servers:   servers,
		Send: func(ctx context.Context, server string, report client.EnvoyReport) error {
			api, err := newReportClient(o.TLS, []string{server})
			if err != nil {
				return err
			}
			defer api.Close()
			return api.ReportEnvoy(ctx, report)
		},
		Warn: func(err error) {
			fmt.Fprintf(out, "rollcall: cannot report on Envoy, so rollcall status would not show its failures; "+
				"check that --server lists the EDS servers' APIs: %v\n", err)
		},
		WarnOfHoldLimit: func() {
			fmt.Fprintf(out, "rollcall: too many requests were held: Envoy reached its limit of %d held connections for all services, "+
				"so further requests failed without waiting; run a second copy of the busiest service that uses hold\n",
				envoyconfig.MaxHeld)
		},
	}
}
