package gossip

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// crashReportTTL is how long a report of crashes stays in effect unless it is repeated or final. Reports expire because
// the message that withdraws one may be lost.
const crashReportTTL = 30 * time.Second

// crashReportTimeout limits how long Leave waits for a report that is still being sent.
const crashReportTimeout = time.Second

// ReportCrashes tells the EDS servers about the crashes of the application that this member supervises, which they show
// in [fleet.Member.Crashes]. Nil withdraws the report. It does not wait for delivery, but [Pool.Leave] does, for up to
// a second.
//
// A report expires after 30 seconds unless it is final, so repeat it every few seconds. That also reaches EDS servers
// that have started since.
func (p *Pool) ReportCrashes(c *fleet.Crashes) error {
	body, err := json.Marshal(c)
	if err != nil {
		return fmt.Errorf("report crashes: %w", err)
	}
	report := message.Message{Kind: message.Crashes, Member: p.id, Sender: p.id, Body: body}
	servers, sent := p.otherServers(), make(chan struct{})
	if !p.inBackground(func() {
		defer close(sent)
		var sending sync.WaitGroup
		defer sending.Wait()
		for _, server := range servers {
			sending.Go(func() {
				if err := p.send(server, report); err != nil {
					p.log.Debug("could not report crashes to an EDS server", "server", server.ID, "reason", err)
				}
			})
		}
	}) {
		return ErrClosed
	}
	p.crashReportSent.Store(&sent)
	return nil
}

// awaitCrashReport waits until the latest report has been sent, or until the deadline. A leave can be quicker than
// opening a connection, and a server that misses the final report takes the crash for a normal shutdown.
func (p *Pool) awaitCrashReport(ctx context.Context, deadline time.Time) {
	sent := p.crashReportSent.Load()
	if sent == nil {
		return
	}
	select {
	case <-*sent:
	case <-time.After(time.Until(deadline)):
	case <-ctx.Done():
	case <-p.ctx.Done():
	}
}

// onCrashes stores a member's report about its own application.
func (p *Pool) onCrashes(m message.Message) error {
	if m.Member != m.Sender {
		return fmt.Errorf("%s reported the crashes of another member, %s", m.Sender, m.Member)
	}
	var c *fleet.Crashes
	if err := json.Unmarshal(m.Body, &c); err != nil {
		return fmt.Errorf("decode the crashes that %s reported: %w", m.Sender, err)
	}
	if c != nil {
		c.LastCheck = sanitize.Clip(c.LastCheck, fleet.MaxLastCheck)
		const maxUnitName = 255 // systemd's own limit.
		c.Unit = sanitize.Clip(c.Unit, maxUnitName)
		// A time that cannot be encoded again would make every response that contains it fail.
		c.Since = c.Since.UTC()
		if _, err := c.Since.MarshalJSON(); err != nil || c.Restarts < 0 {
			return fmt.Errorf("%s reported crashes with an invalid time or number of restarts", m.Sender)
		}
	}
	p.members.setCrashes(m.Member, c, time.Now())
	return nil
}

// setCrashes replaces an upstream's report. It also applies to a member that has left, because the final report and the
// departure travel separately. A final report is never replaced, because an earlier report may arrive after it.
func (ms *memberTable) setCrashes(id uuid.UUID, c *fleet.Crashes, now time.Time) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	r := ms.byName[id.String()]
	isUpstream := r != nil && r.Role == fleet.RoleUpstream
	if ms.closed || !isUpstream || isLastReport(r.Crashes) {
		return
	}
	r.crashesAt = now
	if !r.Crashes.Equal(c) {
		m := *r.Member
		m.Crashes = c
		ms.replace(r, m)
	}
}

// isLastReport reports whether the member leaves after sending c, and so cannot repeat it.
func isLastReport(c *fleet.Crashes) bool { return c.IsFinal() || c.IsBeforeDrain() }

// expireCrashes removes a report that has not been repeated in time. The caller must hold mu.
func (ms *memberTable) expireCrashes(r *memberRecord, now time.Time) {
	if r.Crashes != nil && !isLastReport(r.Crashes) && now.Sub(r.crashesAt) >= crashReportTTL {
		m := *r.Member
		m.Crashes = nil
		ms.replace(r, m)
	}
}
