package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// A missing Envoy may be serving callers, or its machine may be gone for good. rollcall cannot tell which, so the
// finding fades in two steps.
const (
	MissingProblemPeriod = 10 * time.Minute // How long it is a problem and blocks waits.
	MissingNotePeriod    = time.Hour        // How long it is a note after that.
)

// IsCutOffProblem reports whether a vanished client is a problem. gRPC applications never are, because they often run
// on machines that sleep or disappear. Neither are REST clients, whose clean stop looks the same as a failure.
func IsCutOffProblem(v ledger.Vanished, now time.Time) bool {
	return v.Kind == ledger.KindEnvoy && now.Sub(v.Since) < MissingProblemPeriod
}

// checkCutOffClients reports the clients that timed out and have not reconnected to any EDS server.
func (s *statusBuilder) checkCutOffClients(in Input) {
	notes := 0
	for _, v := range in.CutOff {
		hasFaded := in.Now.Sub(v.Since) >= MissingProblemPeriod+MissingNotePeriod
		if hasFaded || in.Dismissed.Covers(string(finding.KindClientCutOff), "", v.Name(), v.Since) {
			continue
		}
		// An Envoy on the far side of a cut link may have moved to an EDS server there, which this one cannot learn.
		because := cmp.Or(
			s.causes.keyForMachineAt(netip.AddrPortFrom(v.Addr, 0).String()), s.causes.keyForRegionLostAt(v.Heard))
		f := dismissible(finding.KindClientCutOff, client.Finding{
			Name:    v.Name(),
			Since:   v.Since,
			Because: because,
			Text: fmt.Sprintf("%s stopped responding %s ago and has not reconnected to any EDS server; "+
				"if it is still running, it is using outdated endpoints: "+
				"check its machine's network, and restart it if it hangs",
				v.Describe(), roundDuration(in.Now.Sub(v.Heard))),
		})
		if IsCutOffProblem(v, in.Now) {
			s.addProblem(finding.KindClientCutOff, f)
			continue
		}
		notes++
		s.addNote(notes, finding.KindClientCutOff, f)
	}
}
