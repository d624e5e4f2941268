package agentserver

import (
	"fmt"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// DescribeMissedContainer returns advice if o drains a container by its name or a selector, while another registration keeps
// the container out of snap and its address in service. Otherwise it returns "".
func (s *Server) DescribeMissedContainer(snap *registry.Snapshot, o override.Override) string {
	selection := o.Selection()
	isByName := o.IsContainer() || selection != nil
	if !isByName || !o.State.TakesOut() {
		return ""
	}
	var agents []*agent
	s.forEachAgent(func(a *agent) { agents = append(agents, a) })
	for _, a := range agents {
		for _, c := range a.findSelfRegistered() {
			name, addr := agentproto.ContainerKey(c.Labels.Endpoint.Tags), c.Labels.Endpoint.Addr
			isMeant := o.Service == c.Labels.Service && o.Endpoint == name
			if selection != nil {
				isMeant = selection.Matches(&c.Labels.Endpoint)
			}
			if svc, _ := snap.Find(c.Application.Service); isMeant && svc.ServesAddr(addr, uuid.Nil) {
				return fmt.Sprintf("the container %s still gets requests, because another registration has its address; "+
					"also run: rollcall drain %s %s", sanitize.Clean(name), shellword.Quote(svc.Name), addr)
			}
		}
	}
	return ""
}
