package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const envoyLogCommand = "journalctl -u rollcall-envoy"

// checkDeadEnvoys reports each dead Envoy once. It must run after checkReportedEnvoys, whose finding says more about an Envoy
// that has died in a crash loop. An outage of its machine is never the cause, because a machine that is down closes no connection.
func (s *statusBuilder) checkDeadEnvoys(in Input) {
	if len(in.DeadEnvoys) == 0 {
		return
	}
	isReported := make(map[client.Subject]bool)
	for _, f := range withoutDismissed(s.Problems, in.Dismissed) {
		isReported[f.Dismiss] = true
	}
	for _, d := range in.DeadEnvoys {
		f := dismissible(finding.KindEnvoyFailing, client.Finding{
			Name:    d.Name(),
			Since:   d.Since,
			Symptom: describeDeadEnvoy(in, d),
			Advice: "read its log, and start it again; with the packaged unit, " +
				commandHint(envoyLogCommand, cmp.Or(sanitize.Clean(d.Host), d.Addr.String())),
		})
		if !isReported[f.Dismiss] {
			isReported[f.Dismiss] = true
			s.addProblem(finding.KindEnvoyFailing, f)
		}
	}
}

func describeDeadEnvoy(in Input, d observed.DeadEnvoy) string {
	age := roundDuration(in.Now.Sub(d.Since))
	const notReplaced = "no Envoy has connected from there since"
	var event string
	switch {
	case !d.IsSupervised():
		event = fmt.Sprintf("disconnected %s ago, and no Envoy is left", age)
	case d.ExitCause != "":
		event = fmt.Sprintf("exited unexpectedly %s ago (%s), and %s", age, d.ExitCause, notReplaced)
	default:
		event = fmt.Sprintf("disconnected %s ago without shutting down, and %s", age, notReplaced)
	}
	return d.Describe() + " " + event
}

// keyForDeadEnvoyAt returns the key of the finding about a dead Envoy at an address, or "" if there is none.
func keyForDeadEnvoyAt(in Input, ip netip.Addr) string {
	i := slices.IndexFunc(in.DeadEnvoys, func(d observed.DeadEnvoy) bool { return d.Addr == ip })
	if i < 0 {
		return ""
	}
	return findingKey(string(finding.KindEnvoyFailing), "", in.DeadEnvoys[i].Name())
}
