package status

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/certreports"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// renewMost is how long before its end a certificate is a problem; a tenth of its life if that is less.
const renewMost = 14 * 24 * time.Hour

// Kind returns Expiring once the certificate should have been renewed, Expired once it has ended, and "" before.
func (c Certificate) Kind(now time.Time) Kind {
	switch left := c.Until.Sub(now); {
	case left <= 0:
		return Expired
	case left < min(c.Until.Sub(c.From)/10, renewMost):
		return Expiring
	default:
		return ""
	}
}

// certificates finds those of this server that have ended, or that soon will.
func (s *finder) certificates(in Input, kind Kind) {
	for _, c := range in.Shown {
		if c.Kind(in.Now) != kind {
			continue
		}
		said, left := "the certificate of %s ended %s ago: clients cannot connect any more; put a new one into %s", c.Until.Sub(in.Now)
		if kind == Expiring {
			said = "the certificate of %s ends in %s, and then clients cannot connect: put a new one into %s"
		}
		s.problem(kind, client.Finding{Name: c.Flag, Text: fmt.Sprintf(said, c.Flag, days(left.Abs()), c.File)})
	}
}

// edges finds what is wrong with the certificates that Envoys show to their callers.
func (s *finder) edges(problems []certreports.Problem) {
	for _, p := range problems {
		name := fmt.Sprintf("Envoy %s at %s: %s", sanitize.Name(p.Node), p.From, sanitize.Clean(p.Name))
		s.problem(HTTPS, client.Finding{Name: name, Text: name + ": " + sanitize.Clean(p.Text), Since: p.Since})
	}
}

// succession notes that the fleet's CA ends. Machines that have joined need nothing for that.
func (s *finder) succession(ca Succession) {
	if !ca.Ends.IsZero() {
		s.note(1, CAEnds, client.Finding{Text: fmt.Sprintf("the fleet's CA ends on %s, and a new one signs from %s on: machines get it as they renew; replace copies of ca.pem before",
			ca.Ends.UTC().Format(time.DateOnly), ca.Next.UTC().Format(time.DateOnly))})
	}
}

// revoking notes that a revocation has not come to its end.
func (s *finder) revoking(unfinished bool) {
	if unfinished {
		s.note(1, Revoking, client.Finding{Text: "a revoked machine still has the gossip key, so its endpoints can be in service: revoke it again", Command: "rollcall machines"})
	}
}

// days is round for what may last for days.
func days(d time.Duration) string {
	if d < 48*time.Hour {
		return round(d).String()
	}
	return count(int(d/(24*time.Hour)), "day")
}
