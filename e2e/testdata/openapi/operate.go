//go:build ignore

// This program drains an endpoint, asks why it is out of service, and applies a file, with the Go client of
// openapi-generator. The test runs it inside the generated module.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	api "example.test/generated"
)

func main() {
	ctx, url, service, host := context.Background(), os.Args[1], os.Args[2], os.Args[3]
	config := api.NewConfiguration()
	config.Servers = api.ServerConfigurations{{URL: url}}
	config.AddDefaultHeader("X-Rollcall-Actor", "ci")
	c := api.NewAPIClient(config)

	patch := api.NewHostPatch()
	patch.SetState("drain")
	drained, _, err := c.OverridesAPI.DecideHost(ctx, service, host).HostPatch(*patch).IfMatch("*").Wait("acked").Execute()
	if err != nil || !drained.NamedHost.GetAcked() {
		log.Fatalf("drain: %+v, %v", drained, err)
	}

	why, _, err := c.ServicesAPI.GetWhy(ctx, service, host).Execute()
	if err != nil {
		log.Fatalf("why: %v", err)
	}
	fmt.Println("why:", why.GetCauseCode())

	if _, _, err := c.FleetAPI.GetVerdict(ctx).Execute(); err != nil {
		log.Fatalf("verdict: %v", err)
	}

	state := api.NewDeclaredState()
	state.SetServices(map[string]api.DeclaredService{service: {Warmup: api.PtrString("1m")}})
	applied, _, err := c.OverridesAPI.Declare(ctx, "ci").DeclaredState(*state).Execute()
	if err != nil {
		log.Fatalf("apply: %v", err)
	}
	fmt.Println("steps:", len(applied.Applied.Plan.Steps))
}
