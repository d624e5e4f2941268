package status

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
)

// checkCutOffClients reports the clients that timed out and have not reconnected to any EDS server.
func (s *statusBuilder) checkCutOffClients(in Input) {
	notes := 0
	for _, v := range in.CutOff {
		hasFaded := in.Now.Sub(v.Since) >= observed.MissingProblemPeriod+observed.MissingNotePeriod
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
				"check its machine's network, and restart it if it hangs; dismiss this only if it is gone for good",
				v.Describe(), roundDuration(in.Now.Sub(v.Heard))),
		})
		if observed.IsCutOffProblem(v, in.Now) {
			s.addProblem(finding.KindClientCutOff, f)
			continue
		}
		notes++
		s.addNote(notes, finding.KindClientCutOff, f)
	}
}
