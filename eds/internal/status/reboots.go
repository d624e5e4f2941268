package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// adviseAfterReboot says how to bring back the first of the endpoints that is missing after a reboot, or returns "". The
// container's log would not help, because only `docker start` prints why the engine cannot start it. The advice has a
// condition, because a container that is still starting looks the same.
func adviseAfterReboot(in Input, down ...downEndpoint) string {
	for _, d := range down {
		if in.Snapshot.IsMissingAfterReboot(in.Now, d.Endpoint) {
			container, machine := d.Tags[agentproto.TagContainer], d.Tags[agentproto.TagMachine]
			return sanitize.Clean(fmt.Sprintf("machine %s is back after its reboot, but container %s is not; "+
				"if it did not start, run `docker start %s` on %[1]s, or the same with podman", machine, container, shellQuote(container)))
		}
	}
	return ""
}
