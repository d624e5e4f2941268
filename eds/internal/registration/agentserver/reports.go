package agentserver

import (
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// onReport stores what an agent says about its machine, cut to the protocol's limits and made safe to display.
func (a *agent) onReport(sent *agentproto.MachineReport) {
	if sent == nil {
		return
	}
	clean := func(text string, maxBytes int) string { return sanitize.Clean(sanitize.Clip(text, maxBytes)) }
	report := *sent
	report.Name = clean(sent.Name, agentproto.MaxNameBytes)
	report.EngineError = clean(sent.EngineError, agentproto.MaxReasonBytes)
	report.Unserved = slices.Clone(sent.Unserved[:min(len(sent.Unserved), agentproto.MaxUnserved)])
	for i := range report.Unserved {
		c := &report.Unserved[i]
		c.Container, c.Service = clean(c.Container, agentproto.MaxNameBytes), clean(c.Service, agentproto.MaxNameBytes)
		c.Reason = clean(c.Reason, agentproto.MaxReasonBytes)
	}
	a.report.Store(&report)
}
