package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// maxStartsAdvised limits the containers in one command. The status advises the next ones once those are back.
const maxStartsAdvised = 10

// adviseAfterReboot says how to bring back the containers that are missing after the reboot of one machine, or returns "".
// Their logs would not help, because only `docker start` prints why the engine cannot start a container. The advice has a
// condition, because a container that is still starting looks the same.
func adviseAfterReboot(in Input, down ...downEndpoint) string {
	var machine string
	var containers []string
	for _, d := range down {
		isElsewhere := machine != "" && machine != d.Tags[agentproto.TagMachine]
		if !isElsewhere && in.Snapshot.IsMissingAfterReboot(in.Now, d.Endpoint) {
			machine = d.Tags[agentproto.TagMachine]
			containers = append(containers, shellQuote(d.Tags[agentproto.TagContainer]))
		}
	}
	if len(containers) == 0 {
		return ""
	}
	slices.Sort(containers)
	containers = slices.Compact(containers) // A container can have several endpoints.
	subject, pronoun := "container "+containers[0]+" is", "it"
	if len(containers) > 1 {
		subject, pronoun = fmt.Sprintf("%d containers are", len(containers)), "they"
	}
	names := strings.Join(containers[:min(len(containers), maxStartsAdvised)], " ")
	return sanitize.Clean(fmt.Sprintf("machine %s is back after its reboot, but %s not; if %s did not start, "+
		"run `docker start %s` on %[1]s, or the same with podman", machine, subject, pronoun, names))
}
