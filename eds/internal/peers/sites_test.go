package peers

import (
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/sitecheck"
)

func TestLostServerKeepsItsMarkButNoLongerWithholdsIt(t *testing.T) {
	p := newPair()
	p.there.ShareSiteState(sitecheck.ServerState{Mark: "1", WithholdsMark: true})
	p.run(t, func() {
		for _, isLost := range []bool{false, true} {
			p.silent.Store(isLost)
			time.Sleep(time.Minute)
			want := []sitecheck.ServerState{{Mark: "1", WithholdsMark: !isLost}}
			if got := p.here.SiteStates().States; !slices.Equal(got, want) {
				t.Errorf("lost: %t, the states are %+v, want %+v", isLost, got, want)
			}
		}
	})
}
