package registry

import (
	"strings"
	"testing"
)

// The flag lasts for one load report window.
func TestServiceIsBrieflyFlaggedAfterRequestsHadToWaitForARestart(t *testing.T) {
	const restart = "a left; 5s b patient and b good; 9s c patient and c good; "
	for lines, want := range map[string]bool{"1s": false, "a left; 20s": true, restart + "16s": true, restart + "17s": false} {
		t.Run(lines, func(t *testing.T) {
			s := play(t, "a patient and a good\n"+strings.ReplaceAll(lines, ";", "\n"))
			if svc, _ := s.snap.Find("s"); svc.WasHeldRecently(s.in.Now) != want {
				t.Errorf("want %t, but the hold is %+v, and the last ended at %s", want, svc.RequestHold, svc.HoldEndedAt)
			}
		})
	}
}
