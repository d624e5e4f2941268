package presence

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/envoyreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// This file connects the reports of `rollcall envoy run` with the lists of clients.

const (
	// findCall asks a server whether an Envoy is, or recently was, a client.
	findCall    peerquery.Call[findRequest, findResponse] = "envoy"
	findTimeout                                           = 500 * time.Millisecond
)

type findRequest struct {
	Node string     `json:"node"`
	Addr netip.Addr `json:"addr"`
}

type findResponse struct {
	IsClient bool   `json:"is_client"`
	Machine  string `json:"machine,omitempty"` // The name of the Envoy's machine, if it is known.
}

// Find implements envoyreports.FindFunc. It asks the other servers only if the lists have no such Envoy, which may have
// connected a moment ago, or to a server that publishes no list.
func (t *Tracker) Find(ctx context.Context, node string, addr netip.Addr) (machine string, found bool) {
	request := findRequest{Node: node, Addr: addr}
	if own := t.answerFind(ctx, request); own.IsClient {
		return own.Machine, true
	}
	for r := range findCall.All(ctx, t.opts.Ask, t.opts.Roster.Servers().Running(), findTimeout, request) {
		if r.Value.IsClient {
			return r.Value.Machine, true
		}
	}
	return "", false
}

// answerFind also counts an Envoy that is cut off as a client, so that it may go on reporting that it runs.
func (t *Tracker) answerFind(_ context.Context, request findRequest) (response findResponse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.refreshOwn(now)
	for _, kind := range []ledger.ClientKind{ledger.KindEnvoy, ledger.KindPoller} {
		key := ledger.ClientKey{Node: sanitize.Shorten(request.Node, ledger.MaxNode), Addr: request.Addr, Kind: kind}
		for _, l := range t.lookUp().byKey[key] {
			if l.Streams > 0 || l.OpenedAfter(now.Add(-envoyreports.RecentClient)) > 0 {
				response = findResponse{IsClient: true, Machine: cmp.Or(response.Machine, l.Host)}
			}
		}
	}
	for _, a := range t.cutOff {
		if a.Node == request.Node && a.Addr == request.Addr && a.Kind == ledger.KindEnvoy {
			response = findResponse{IsClient: true, Machine: cmp.Or(response.Machine, a.Host)}
		}
	}
	return response
}

// RecordReport records a valid report that came from the given address. An Envoy that keeps reporting although no server has
// it is cut off, even if no connection has timed out, and stays so for as long as it reports.
func (t *Tracker) RecordReport(from netip.Addr, report client.EnvoyReport) {
	now := time.Now()
	key := ledger.ClientKey{Node: report.Node, Addr: from, Kind: ledger.KindEnvoy}
	p := ledger.EnvoyProcess{ClientKey: key, Process: report.Process}
	listener, _ := netip.ParseAddrPort(report.Listener)
	var exit *ledger.Exit
	if report.Exit != nil {
		exit = &ledger.Exit{WasRequested: report.Exit.Requested, Cause: sanitize.Clean(report.Exit.Cause)}
	}
	// The first report may come before the Envoy has connected.
	if isFirst := t.opts.Ledger.RecordReport(p, listener, exit, now); isFirst || exit != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mayBeConnected(p, now) {
		return
	}
	// A server may have got the Envoy just now, and not have said so yet.
	v := ledger.Vanished{
		ClientKey: key, Process: p.Process, Heard: now.Add(-exchangeTimeout), Since: now, All: true, Routes: true, Unconnected: true,
	}
	for _, l := range t.lookUp().byKey[key] {
		v.Host = cmp.Or(v.Host, l.Host)
	}
	if known := t.cutOff[p]; known != nil {
		v = known.Vanished
	}
	v.Reported = now
	t.addCutOff(v, now)
}

// mayBeConnected reports whether a server has the process, or may have it without this one knowing. The caller must hold mu.
func (t *Tracker) mayBeConnected(p ledger.EnvoyProcess, now time.Time) bool {
	for s := range t.allServers() {
		sighting := s.sightings[p]
		hasProcess := sighting != nil && sighting.Streams > 0
		if s.isRunning && (hasProcess || !s.answered || !s.hasList()) {
			return true
		}
	}
	isSilent := func(s roster.Server) bool { return now.Before(s.SilentUntil) }
	return t.lookUp().hasClientWithoutID(p.ClientKey) || slices.ContainsFunc(t.opts.Roster.Servers(), isSilent)
}
