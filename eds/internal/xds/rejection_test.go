package xds

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// resourceDump is a rejected resource as Envoy 1.40.0 prints it in a NACK.
const resourceDump = "goo.gle/debugproto    \ncluster_name: \"web\"\nendpoints {\n  lb_endpoints {\n  }\n}\n"

func TestResourceDumpIsStrippedFromNACKMessages(t *testing.T) {
	const weight = "Proto constraint validation failed (LbEndpointValidationError.LoadBalancingWeight: value must be greater than or equal to 1)"
	for message, want := range map[string]string{
		resourceDump + ": " + weight:                        weight,
		strings.Repeat(resourceDump, 40) + ": " + weight:    weight, // This exceeds the length limit.
		strings.Repeat(resourceDump, 40) + "...(truncated)": reasonLost,
		"malformed IP address: localhost":                   "malformed IP address: localhost",
		"Unexpected EDS cluster (expecting svc): web":       "Unexpected EDS cluster (expecting svc): web",
	} {
		if got := extractReason(message); got != want {
			t.Errorf("the reason extracted from %.60q… is %q, want %q", message, got, want)
		}
	}
}

func TestAssignmentValidationIdentifiesTheInvalidEndpoint(t *testing.T) {
	bad := registrytest.Endpoint(hostB)
	bad.Weight = 0
	list := []*assignment.Assignment{
		assignment.Empty("api"),
		assignment.New("web", assignment.WrapEndpoints([]*registry.Endpoint{registrytest.Endpoint(hostA), bad}), nil),
	}
	if err := firstInvalid(list); err == nil || !strings.Contains(err.Error(), `service "web", endpoint 10.0.0.2:80`) || strings.Contains(err.Error(), "10.0.0.1") {
		t.Errorf("the error is %v, want it to identify only 10.0.0.2:80 of web", err)
	}
}

func TestTruncatedNACKMessageIsRecordedWithAPlaceholderReason(t *testing.T) {
	for name, open := range transports {
		t.Run(name, func(t *testing.T) {
			var log lines
			s := start(t, Options{Logger: log.logger()})
			s.Update(settled(service("web", hostA)))
			c := open(t, s.conn)
			c.subscribe("web")
			c.nack(next(t, c, "1", "web: "+hostA), strings.Repeat(resourceDump, 40)+"...(truncated)")
			s.eventually(t, "the NACK is recorded", refusedWith(reasonLost))
		})
	}
}

func TestNACKReasonSuggestsADSConfigWhenEnvoyIsNotConfiguredForADS(t *testing.T) {
	onEachADSStream(t, Options{}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled(service("shop", hostA)))
		c := open()
		c.ask(routing.ClusterURL)
		c.answer(expectResponse(t, c, routing.ClusterURL, "shop"), "shop: ADS must be configured to support an ADS config source")
		client := s.eventually(t, "rejected", func(c ledger.Client) bool { return c.NACK != nil })
		if !strings.Contains(client.NACK.Detail, "needs ads_config") || !strings.Contains(client.Kinds[0].Reason, "needs ads_config") {
			t.Errorf("the reasons are %q and %q, want both to mention ads_config",
				client.NACK.Detail, client.Kinds[0].Reason)
		}
	})
}
