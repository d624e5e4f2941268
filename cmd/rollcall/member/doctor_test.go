package member

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/cmd/internal/run"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestDoctorGivesAHealthCheckItsTimeoutAndClaimsNoMoreThanItSaw(t *testing.T) {
	slow := func(ctx context.Context) (func(), error) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Second):
			return nil, nil
		}
	}
	for _, tt := range []struct {
		timeout time.Duration
		kind    fleet.ProbeKind
		want    string
	}{
		{0, fleet.ProbeHTTP, "fails: "},
		{2 * time.Second, fleet.ProbeHTTP, "passes"},
		{2 * time.Second, fleet.ProbeTCP, "connections are accepted"},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := run.Endpoint{HealthTimeout: tt.timeout, Health: run.Health{Check: slow, Probe: fleet.Probe{Kind: tt.kind}}}
			if said, _ := runHealthCheck(t.Context(), e); !strings.HasPrefix(said, tt.want) {
				t.Errorf("timeout %v, kind %v: %q, want %q", tt.timeout, tt.kind, said, tt.want)
			}
		})
	}
}

func TestDoctorTakesTheAddressOfEitherCommand(t *testing.T) {
	for _, tt := range []struct {
		address string
		port    uint16
		want    string
	}{
		{"10.0.0.7:9000", 0, "10.0.0.7:9000"},
		{"10.0.0.7", 9000, "10.0.0.7:9000"},
		{"", 9000, "127.0.0.1:9000"},
		{"", 0, ""},
		{"10.0.0.7", 0, ""},
		{"10.0.0.7:9000", 9000, ""},
	} {
		got, err := parseEndpointAddr(tt.address, tt.port)
		if (err == nil) != (tt.want != "") || err == nil && got.String() != tt.want {
			t.Errorf("%q and port %d are %s, %v, want %q", tt.address, tt.port, got, err, tt.want)
		}
	}
}
