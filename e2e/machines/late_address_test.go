package machines

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestMissingAddressGetsAWarningAndWorksOnceItComes(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	const host, late = "10.0.0.5", "192.0.2.77"
	j := lan.New(t, host)
	j.Script(host, "echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind") // The host is a network namespace of this test.
	for _, command := range []string{
		"rollcall eds --dns " + late + ":8600 --dns-allow-cidr 192.0.2.0/24",
		"rollcall envoy run --dynamic --listen " + late + ":10000",
		"rollcall upstream --insecure -p 9000 --address " + late,
		"rollcall agent --insecure --containers none --address " + host + " --gossip " + late + ":0",
	} {
		p := j.StartOn(host, command)
		must.NoError(t, p.Await(harness.Context(t), func(context.Context) error {
			for line := range strings.Lines(p.Log()) {
				if strings.Contains(line, "this machine does not have") && strings.Contains(line, late) {
					return nil
				}
			}
			return errors.New("it has not warned")
		}))
	}
	j.AwaitOutput(host, "ss -Hltn", late+":10000")
	j.Script(host, "ip address add "+late+"/32 dev lo")
	j.AwaitOutput(host, "curl -s --noproxy '*' -o /dev/null -w '%{http_code}' "+late+":10000", "404")
	if out := j.Script(host, "rollcall envoy run --check --listen "+late+":10001 2>&1"); strings.Contains(out, "does not have") {
		t.Errorf("there is a warning about an address that the machine has: %s", out)
	}
}
