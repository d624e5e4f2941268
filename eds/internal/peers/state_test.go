package peers

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestServerIsTooOldIfItSendsNeitherAProtocolNumberNorCounts(t *testing.T) {
	const common = `"digest":"0123456789abcdef","settled":true,"now_ms":946684800000`
	for name, tt := range map[string]struct {
		fields   string
		isTooOld bool
	}{
		"before 0.10.0":   {`"registers":true,"internal":true,"logins":true`, true},
		"0.10.0":          {`"registers":true,"internal":true,"logins":true,"counts":true`, false},
		"a later release": {`"protocol":3`, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair()
			p.here.Ask = func(context.Context, *fleet.Member, []byte) ([]byte, error) {
				return []byte("{" + common + "," + tt.fields + "}"), nil
			}
			p.run(t, func() {
				time.Sleep(time.Second)
				if got := p.here.Servers(); len(got) != 1 || !got[0].Reached || got[0].IsTooOld != tt.isTooOld {
					t.Errorf("the servers are %+v, want one that responds, with IsTooOld %t", got, tt.isTooOld)
				}
			})
		})
	}
}

func TestStateHasTheProtocolNumberAndTheFlagsThatTheLastReleaseRequires(t *testing.T) {
	state, _ := newPair().answer(t.Context(), []byte(`{"peer":"state"}`))
	for _, want := range []string{`"protocol":2`, `"registers":true`, `"internal":true`, `"logins":true`, `"counts":true`} {
		if !strings.Contains(string(state), want) {
			t.Errorf("the state %s lacks %s", state, want)
		}
	}
}
