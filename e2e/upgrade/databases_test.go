package upgrade

import (
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestNoProtocolIsRequestedOrSetWhileTheLastReleaseWouldRejectIt(t *testing.T) {
	harness.Parallel(t)
	release := harness.LastRelease(t)
	f := mixed.New(t, harness.Binary)
	f.StartServer(1, release)
	oldAgent, newAgent := f.StartAgent(release), f.StartAgent(harness.Binary)
	for service, agent := range map[string]mixed.Agent{"at-old-agent": oldAgent, "at-new-agent": newAgent} {
		agent.Engine.Add(service, f.AddUnregisteredApp())
		agent.Engine.Add(service, f.AddUnregisteredApp())
		f.AwaitServed(service, 2)
	}
	newAgent.Engine.Add("db", f.AddUnregisteredApp())
	var forwards []string
	for _, service := range []string{"at-old-agent", "at-new-agent", "db"} {
		forwards = append(forwards, "--tcp", localfleet.LoopbackAddr(harness.FreePort(t))+"="+service)
	}
	f.AddDynamicEnvoy(envoy.DeltaADS, forwards...)

	// The last release takes the automatic pin for an ordinary one, and so keeps a second copy out too.
	f.AwaitCommandAt(1, 0, "overrides", "first copy")
	newAgent.Engine.Add("db", f.AddUnregisteredApp())
	f.AwaitCommandAt(1, 0, "services", "1 of 2")
	if status := f.AwaitCommandAt(0, 5, "status", "db: the second copy"); strings.Contains(status, "protocol") {
		t.Errorf("the status asks for a protocol:\n%s", status)
	}
	for _, protocol := range []string{"tcp", "tcp-pool"} {
		f.AwaitCommandAt(0, 2, "set db --protocol "+protocol, "runs 0.10.0")
	}

	f.Binary = harness.Binary
	f.Restart(1, syscall.SIGTERM)
	if status := f.AwaitCommandAt(0, 5, "status", "at-new-agent: TCP connections are divided"); strings.Contains(status, "at-old-agent") {
		t.Errorf("the status asks for a protocol that the agent would reject:\n%s", status)
	}
	f.AwaitServed("at-new-agent", 2)
	f.AwaitCommandAt(0, 0, "set db --protocol tcp-pool")
	f.AwaitServed("db", 2)
}
