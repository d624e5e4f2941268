package agent

import (
	"maps"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// encodeToFit encodes the metadata of a container's endpoint. If the labels have left no room for what the agent adds,
// it leaves that out, beginning with what matters least.
func encodeToFit(m fleet.Member, machine, container string) ([]byte, error) {
	dropProjectOfNamedService := func() {
		if !m.IsNameImplicit {
			m.Project = ""
		}
	}
	dropLocalCheck := func() { m.LocalCheck = "" }
	dropPortChoice := func() { m.PortChoice = "" }
	dropOwnTags := func() { // Overrides refer to these tags.
		m.Endpoint.Tags = maps.Clone(m.Endpoint.Tags)
		maps.DeleteFunc(m.Endpoint.Tags, func(tag, value string) bool {
			isOwnMachineTag := tag == agentproto.TagMachine && value == machine
			isOwnContainerTag := tag == agentproto.TagContainer && value == container
			return isOwnMachineTag || isOwnContainerTag
		})
	}
	dropProject := func() { m.Project = "" }

	meta, err := fleet.Encode(m)
	for _, drop := range []func(){dropLocalCheck, dropProjectOfNamedService, dropPortChoice, dropOwnTags, dropProject} {
		if err == nil {
			break
		}
		drop()
		meta, err = fleet.Encode(m)
	}
	return meta, err
}
