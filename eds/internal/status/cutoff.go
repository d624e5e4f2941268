package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// checkCutOffClients reports the clients that have lost their EDS server and have not reconnected to any EDS server.
func (s *statusBuilder) checkCutOffClients(in Input) {
	notes := 0
	for _, v := range in.CutOff {
		hasFaded := in.Now.Sub(v.LastSign()) >= observed.MissingProblemPeriod+observed.MissingNotePeriod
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
		})
		f.Symptom, f.Advice = describeCutOff(v, in.Now)
		if observed.IsCutOffProblem(v, in.Now) {
			s.addProblem(finding.KindClientCutOff, f)
			continue
		}
		notes++
		s.addNote(notes, finding.KindClientCutOff, f)
	}
}

func describeCutOff(v ledger.Vanished, now time.Time) (symptom, advice string) {
	if v.Unconnected {
		return fmt.Sprintf("%s has reported for %s that it runs, but is not connected to any EDS server, so it is using "+
			"outdated endpoints: check that its --eds lists every server, and that its machine can reach them",
			v.Describe(), roundDuration(now.Sub(v.Heard))), ""
	}
	symptom = fmt.Sprintf("%s stopped responding %s ago and has not reconnected to any EDS server",
		v.Describe(), roundDuration(now.Sub(v.Heard)))
	return symptom, "if it is still running, it is using outdated endpoints: " +
		"check its machine's network, and restart it if it hangs; dismiss this only if it is gone for good"
}
