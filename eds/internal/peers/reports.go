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

// reportsLast is for how long reports answer all who ask: a console does so every few seconds, and there may be many.
const reportsLast = time.Second

// reports are what the other servers said last.
type reports struct {
	at      time.Time // when the asking ended: who has waited for it does not wait for a silent server again
	heard   []status.Report
	unheard []client.Server // by where they gossip
}

// Reports returns what the other servers see, and those that do not answer. Its error is that of ctx.
func (p *Peers) Reports(ctx context.Context) ([]status.Report, []client.Server, error) {
	if err := p.reporting.Acquire(ctx, 1); err != nil {
		return nil, nil, err
	}
	defer p.reporting.Release(1)
	if time.Since(p.reports.at) >= reportsLast {
		p.reports = p.askAll(context.WithoutCancel(ctx)) // it is for others, too
		p.reports.at = time.Now()
	}
	return p.reports.heard, p.reports.unheard, nil
}

// askAll asks all others at once. Those that are known to be silent are not waited for.
func (p *Peers) askAll(ctx context.Context) (all reports) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	servers := p.others()
	answers := make([]*status.Report, len(servers))
	var asking sync.WaitGroup
	for i, m := range servers {
		if !p.isSilent(m) {
			asking.Go(func() { answers[i], _ = p.report(ctx, m) }) // who does not answer is named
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

// isEarlier reports whether m is of a release that knows no registrations.
func (p *Peers) isEarlier(m *fleet.Member) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.known[m.ID]
	return o != nil && o.Reached && o.Server.IsLegacy
}

// report asks one server. One of an earlier release has its API alone.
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
