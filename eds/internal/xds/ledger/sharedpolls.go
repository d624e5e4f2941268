package ledger

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"time"
)

// A REST client acknowledges a response by reporting its version in the next poll. If the client knows several EDS
// servers, that poll usually goes to another server, and it can take many polls until one returns here. A server whose
// REST client seems to be behind therefore asks the others which version the client last reported to them.

// id returns a short string that identifies the REST client on every EDS server.
func (p Poller) id() string {
	sum := sha256.Sum256([]byte(strings.Join([]string{p.transport, p.node, p.host, string(p.names[:])}, "\x00")))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// PollReport is the version that a REST client reported in its latest poll to one EDS server.
type PollReport struct {
	Version string `json:"version"`
	// How long ago that poll ended. It is zero during a long poll.
	AgeMillis int64 `json:"age_ms"`
}

// RecordPolledVersion records the version in a client's latest poll. acknowledge must do the bookkeeping for a version
// that the client reports to another server.
func (l *Ledger) RecordPolledVersion(c *Account, version string, acknowledge func(version string)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.poll.version, c.poll.acknowledge = version, acknowledge
}

// LaggingPollers returns the IDs of up to limit REST clients that have not acknowledged the latest change, and are not
// polling this server right now.
func (l *Ledger) LaggingPollers(limit int) (ids []string) {
	l.pushMu.Lock()
	defer l.pushMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, c := range l.pollersByID {
		if len(ids) == limit {
			break
		}
		isBetweenPolls := c.longPolls == 0 && c.poll.acknowledge != nil
		if isBetweenPolls && !c.Barred.Load() && c.Acks.isLagging(l.services) {
			ids = append(ids, id)
		}
	}
	return ids
}

// isLagging reports whether the client lacks a response that it was sent, or a push to one of its services.
func (a *Acks) isLagging(pushed map[string]*pushHistory) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, ent := range a.entries {
		if history := pushed[ent.name.Value()]; history != nil && ent.seq < history.lastPush {
			return true
		}
	}
	return len(a.unacked) > 0
}

// PollReports returns the latest poll of each given REST client that has polled this server.
func (l *Ledger) PollReports(ids []string, now time.Time) map[string]PollReport {
	l.mu.Lock()
	defer l.mu.Unlock()
	reports := make(map[string]PollReport)
	for _, id := range ids {
		c := l.pollersByID[id]
		if c == nil || c.poll.version == "" {
			continue
		}
		report := PollReport{Version: c.poll.version}
		if c.longPolls == 0 {
			report.AgeMillis = now.Sub(c.lastSeen).Milliseconds()
		}
		reports[id] = report
	}
	return reports
}

// ApplyPollReports acknowledges what REST clients have reported to another server, which was asked at the given time.
// It ignores a report that is older than the client's latest poll to this server.
func (l *Ledger) ApplyPollReports(reports map[string]PollReport, asked time.Time) {
	for id, report := range reports {
		polled := asked.Add(-time.Duration(report.AgeMillis) * time.Millisecond)
		var acknowledge func(version string)
		l.mu.Lock()
		if c := l.pollersByID[id]; c != nil && c.longPolls == 0 && polled.After(c.lastSeen) {
			acknowledge = c.poll.acknowledge
		}
		l.mu.Unlock()
		if acknowledge != nil {
			acknowledge(report.Version)
		}
	}
}
