package upgrade

import (
	"context"
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Release 0.4.0 reports on its Envoys, but not on what the callers of each service got.
func TestReleaseEnvoysOfTwoVersionsReportToServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	release := harness.Release(t, "0.4.0")
	f := mixed.New(t, release)
	f.StartServer(1, harness.Binary)
	app := f.JoinByGossip(harness.Binary)
	servers := "--server=" + f.At[0].HTTP + "," + f.At[1].HTTP
	f.EnvoyRunner = release
	f.AddEnvoy(envoy.GRPC, servers, "--node-id=old")
	current := f.AddExtraEnvoy(f.At[0], envoy.GRPC, servers, "--node-id=new")

	const requests = 7
	for _, through := range []*harness.Fleet{f.Fleet, current.Fleet} {
		through.AwaitEndpoints(app.Upstream)
		for range requests {
			must.NoError(t, through.Client.Get(harness.Context(t)).Err)
		}
	}
	f.Eventually("the new server has the outcomes of the new Envoy", func(ctx context.Context) error {
		var service client.Service
		err := f.APIs[1].Get(ctx, "/edsservice/"+f.Service, &service)
		if err == nil && (service.Callers == nil || service.Callers.Requests != requests) {
			err = fmt.Errorf("it has %+v", service.Callers)
		}
		return err
	})

	// From now on, every report of the new Envoy has outcomes, so a server that refused them would get none.
	for _, api := range f.APIs {
		f.Eventually("the server accepts the reports of both Envoys", func(ctx context.Context) error {
			f.Client.Get(ctx)
			current.Client.Get(ctx)
			return hasTwoEnvoysWithMoreRequests(ctx, api, requests)
		})
	}
	f.AwaitVerdictAt("all is well", 0, 1)
	f.AwaitCommandAt(0, 0, "services", "OVERRIDES\n")
	f.AwaitCommandAt(1, 0, "services", "OVERRIDES  REQ/MIN")
	f.Binary = release
	oldCommand := f.StartRollcall(t.TempDir(), "services", "--server", f.At[1].HTTP)
	harness.AssertContains(t, harness.AwaitExit(t, oldCommand, 0), "OVERRIDES\n", f.Service)
}

func hasTwoEnvoysWithMoreRequests(ctx context.Context, api *localfleet.API, than uint64) error {
	var list client.FollowerList
	if err := api.Get(ctx, "/clients", &list); err != nil {
		return err
	}
	if len(list.Envoys) != 2 || min(list.Envoys[0].Usage.Total.Requests, list.Envoys[1].Usage.Total.Requests) <= than {
		return fmt.Errorf("it has %+v", list.Envoys)
	}
	return nil
}
