package install

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
)

// The packaged agent has no capabilities, so it cannot read the descriptors of other processes.
func TestReleasePackagedAgentKnowsWhoHasAHostNetworkPort(t *testing.T) {
	harness.Parallel(t)
	m := rentOneMachine(t, "e2e/testdata/release")
	m.sh(docs.Command(t, docs.Readme, "apt install"))
	m.sh("rollcall init --domain example.org")
	const runOnHost = "docker run -d --network host --entrypoint /release "
	m.sh(runOnHost + "--name waiting -l rollcall.service=blog -l rollcall.port=8080 my/shop hang")
	for user, port := range map[string]string{"0": "8081", "1000": "8082"} {
		m.sh(runOnHost + "--user " + user + " -e PORT=" + port + " -l rollcall.service=shop -l rollcall.port=" + port + " my/shop 1")
		m.awaitSuccess("rollcall hosts shop | grep ':" + port + " .* up .* yes '")
	}
	m.awaitSuccess("rollcall status | grep 'another program has port 8080 (cgroup rollcall-eds.service)'")
	m.sh("! rollcall hosts blog | grep ' yes '")
}
