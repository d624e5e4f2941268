package edstest_test

import (
	"errors"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/edstest"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// This test is here, and not in package client, because it needs the real API.
func TestClientDrainSucceedsOnlyForAKnownHostAndAnAcknowledgedDrain(t *testing.T) {
	const known, mistyped = "10.0.0.7:9001", "10.0.0.7:9010"
	for name, tt := range map[string]struct {
		host          string
		terms         client.Terms
		behind        []string
		wantStatus    int    // The status of the Problem, if one is expected.
		wantError     string // Part of any other error.
		wantOverrides int
	}{
		"acknowledged":        {host: known, terms: client.Terms{Wait: time.Minute}, wantOverrides: 1},
		"unknown host":        {host: mistyped, wantStatus: http.StatusPreconditionFailed},
		"unknown host, ahead": {host: mistyped, terms: client.Terms{Ahead: true}, wantOverrides: 1},
		"the caller's ETag":   {host: known, terms: client.Terms{IfMatch: `"old"`}, wantStatus: http.StatusPreconditionFailed},
		"dry run":             {host: known, terms: client.Terms{DryRun: true}},
		"no wait":             {host: known, behind: []string{"edge-1"}, wantOverrides: 1},
		"unacknowledged": {
			host: known, terms: client.Terms{Wait: time.Minute}, behind: []string{"edge-1"},
			wantError: "waiting for edge-1", wantOverrides: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			server := edstest.Start(t, &fleet.Member{
				ID: uuid.New(), Role: fleet.RoleUpstream, Liveness: fleet.Alive, Service: "shop",
				Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort(known), Weight: 1, Health: fleet.Healthy},
			})
			if tt.behind != nil {
				server.Behind(tt.behind...)
			}
			c, err := client.New(client.Options{Servers: []string{server.URL}})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()

			_, err = c.Drain(t.Context(), "shop", tt.host, tt.terms)
			problem, isProblem := errors.AsType[*client.Problem](err)
			isExpected := err == nil
			switch {
			case tt.wantStatus != 0:
				isExpected = isProblem && problem.Status == tt.wantStatus
			case tt.wantError != "":
				isExpected = err != nil && strings.Contains(err.Error(), tt.wantError)
			}
			if !isExpected {
				t.Errorf("Drain returned %v", err)
			}
			if overrides, err := c.Overrides(t.Context(), "shop"); err != nil || len(overrides.Value) != tt.wantOverrides {
				t.Errorf("got the overrides %s, %v, want %d", overrides.JSON, err, tt.wantOverrides)
			}
		})
	}
}
