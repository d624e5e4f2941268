package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// stalledCallerTimeout keeps a request in flight at the hung endpoint for a long time. Least request sends that endpoint
// few others meanwhile, so the status has little evidence.
const stalledCallerTimeout = 30 * time.Second

// stallStacks returns services of several sizes with the health check tcp, which never removes a hung endpoint.
func stallStacks() (stacks []stack) {
	for _, copies := range []int{2, 3, 5} {
		name := strconv.Itoa(copies)
		stacks = append(stacks, stack{
			name: name, title: name, programs: []string{"rollcall", "envoy"}, driver: rollcall{health: "tcp"}, copies: copies,
		})
	}
	return stacks
}

func stallRows() []row {
	const startTime = 3 * time.Second
	return []row{
		{name: "impatient", overlapsAfter: startTime, trial: timeStallReport(columnStallReport)},
		{name: "patient", overlapsAfter: startTime, callerTimeout: stalledCallerTimeout, trial: timeStallReport(columnPatientStallReport)},
	}
}

// timeStallReport returns a trial that pauses an application, and measures how soon the status reports it.
func timeStallReport(c column) trial {
	return func(ctx context.Context, d *deployment, results samples) error {
		_, err := underLoad(ctx, d, func(*load) error {
			if err := d.signalApp(ctx, d.endpoints[0], syscall.SIGSTOP); err != nil {
				return err
			}
			hungAt := time.Now()
			if err := awaitStallReport(ctx, d); err != nil {
				return err
			}
			results.add(c, time.Since(hungAt).Seconds())
			// This ends the stuck requests, for which the load would otherwise wait.
			d.endpoints[0].process.Kill()
			return nil
		})
		return err
	}
}

func awaitStallReport(ctx context.Context, d *deployment) error {
	api := d.api(localfleet.DefaultAddresses().HTTP)
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		var status client.Status
		if err := api.Get(ctx, "/status", &status); err != nil {
			return err
		}
		if !slices.ContainsFunc(status.Problems, func(f client.Finding) bool { return f.Kind == "stalled" }) {
			return fmt.Errorf("the status does not report the hung endpoint: %+v", status.Problems)
		}
		return nil
	})
}

// printStalls prints a Markdown table with a line for each size of the service.
func printStalls(w io.Writer, results []stackResult) error {
	return printColumns(w, "Endpoints", results, columnStallReport, columnPatientStallReport)
}
