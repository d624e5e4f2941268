package agent

import (
	"cmp"
	"sort"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// logLabelWarnings logs what is wrong with the labels of a container that is registered nevertheless.
func (t *endpointTable) logLabelWarnings(e containers.Endpoint) {
	for _, reason := range e.LabelMistakes() {
		t.opts.Logger.Warn("container's labels have a mistake", "container", e.Container, "reason", reason)
	}
	if warning := e.HoldWarning(); warning != "" {
		t.opts.Logger.Warn("requests may fail while the container restarts", "container", e.Container, "reason", warning)
	}
}

// labelMistakes returns MachineReport.LabelMistakes, in a stable order. The caller must hold mu.
func (t *endpointTable) labelMistakes() (all []agentproto.LabelMistake) {
	for _, ep := range t.endpoints {
		for _, reason := range ep.LabelMistakes() {
			all = append(all, agentproto.LabelMistake{
				Container: sanitize.Shorten(ep.Container, agentproto.MaxNameBytes),
				Service:   ep.Member.Service,
				Reason:    sanitize.Shorten(reason, agentproto.MaxReasonBytes),
			})
		}
	}
	sort.Slice(all, func(i, j int) bool {
		a, b := &all[i], &all[j]
		return cmp.Or(cmp.Compare(a.Container, b.Container), cmp.Compare(a.Service, b.Service), cmp.Compare(a.Reason, b.Reason)) < 0
	})
	return all[:min(len(all), agentproto.MaxLabelMistakes)]
}

// imageChecks returns MachineReport.ImageChecks. The containers whose own labels ask for a hold come first, and then the
// longest intervals, so that the limit drops the least likely trouble. The caller must hold mu.
func (t *endpointTable) imageChecks() (checks []agentproto.ImageCheck) {
	var checked []*localEndpoint
	for _, ep := range t.endpoints {
		if ep.ImageCheckInterval > 0 {
			checked = append(checked, ep)
		}
	}
	sort.Slice(checked, func(i, j int) bool {
		a, b := checked[i], checked[j]
		return cmp.Or(cmp.Compare(b.Member.Settings.HoldTime(), a.Member.Settings.HoldTime()),
			cmp.Compare(b.ImageCheckInterval, a.ImageCheckInterval), a.Member.Endpoint.Addr.Compare(b.Member.Endpoint.Addr)) < 0
	})
	isListed := make(map[string]bool)
	for _, ep := range checked {
		if isListed[ep.Member.Service] || len(checks) == agentproto.MaxImageChecks {
			continue
		}
		isListed[ep.Member.Service] = true
		checks = append(checks, agentproto.ImageCheck{
			Container: sanitize.Shorten(ep.Container, agentproto.MaxNameBytes),
			Service:   ep.Member.Service,
			Interval:  ep.ImageCheckInterval,
		})
	}
	return checks
}
