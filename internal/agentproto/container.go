package agentproto

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// ContainerKey returns NAME@MACHINE for an endpoint that has the tags of a container, and otherwise "". Unlike the
// endpoint's address and ID, the key stays the same when the container restarts or is created again under its name.
// Any endpoint can declare these tags, so the result does not prove that an agent has set them.
func ContainerKey(tags map[string]string) string {
	name, machine := tags[TagContainer], tags[TagMachine]
	if name == "" || machine == "" {
		return ""
	}
	return name + "@" + machine
}

// IsContainerKey reports whether text has the form NAME@MACHINE.
func IsContainerKey(text string) bool {
	name, machine, _ := strings.Cut(text, "@")
	return name != "" && machine != "" && fleet.CheckText("name", name) == nil && fleet.CheckText("machine", machine) == nil
}
