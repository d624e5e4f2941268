package peers

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// reportCacheTTL is how long the other servers' reports are cached. Every open console requests them every few seconds.
const reportsLast = time.Second

// reportCache holds the other servers' latest status reports.
type reports struct {
	// When the fetch finished, so that queued callers do not wait for an unreachable server again.
	at      time.Time
	heard   []status.Report
	unheard []client.Server // Their Address is the gossip address.
}

// Reports returns the other servers' status reports, and the servers that did not respond. It fails only if ctx is
// done.
func (p *Peers) Reports(ctx context.Context) ([]status.Report, []client.Server, error) {
	if err := p.reporting.Acquire(ctx, 1); err != nil {
		return nil, nil, err
	}
	defer p.reporting.Release(1)
	if time.Since(p.reports.at) >= reportsLast {
		p.reports = p.askAll(context.WithoutCancel(ctx)) // Other callers will use the result too.
		p.reports.at = time.Now()
	}
	return p.reports.heard, p.reports.unheard, nil
}

// fetchReports queries all other servers in parallel, skipping those that are known to be unreachable.
func (p *Peers) askAll(ctx context.Context) (all reports) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	servers := p.others()
	answers := make([]*status.Report, len(servers))
	var asking sync.WaitGroup
	for i, m := range servers {
		if !p.isSilent(m) {
			// A server that fails is listed as unreachable below.
			asking.Go(func() { answers[i], _ = p.report(ctx, m) })
		}
	}
	asking.Wait()
	for i, m := range servers {
		if answers[i] == nil {
			all.unheard = append(all.unheard, client.Server{ID: m.ID.String(), Address: m.Gossip.String()})
			continue
		}
		answers[i].GossipAddr = m.Gossip.String()
		all.heard = append(all.heard, *answers[i])
	}
	return all
}

func (p *Peers) isSilent(m *fleet.Member) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.known[m.ID]
	return m.Liveness == fleet.Dead || o != nil && o.asked && !o.Reached
}

// isLegacy reports whether m runs a release that predates HTTP registration.
func (p *Peers) isEarlier(m *fleet.Member) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.known[m.ID]
	return o != nil && o.Reached && o.Server.IsLegacy
}

// fetchReport fetches one server's report. It falls back to GET /status for older releases.
func (p *Peers) report(ctx context.Context, m *fleet.Member) (*status.Report, error) {
	var r status.Report
	b, err := p.Ask(ctx, m, encode(question{Peer: "report"}))
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(b, &r) == nil && r.Server.ID != "" {
		return &r, nil
	}
	v, err := p.view(ctx, m, question{Peer: "api", Method: http.MethodGet, Path: "/status"})
	if err == nil && v.Status != http.StatusOK {
		err = errors.New("it does not say how it is")
	}
	if err == nil {
		err = json.Unmarshal(v.Body, &r.Status)
	}
	return &r, err
}
