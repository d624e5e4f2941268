package status

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// register adds a healthy endpoint of web that has registered over HTTP. n is its number for setVerdict.
func (p *pool) register(n byte, ip string, isWatched bool) {
	m := *p.members[3]
	m.ID[15], m.Started, m.Since = n, p.in.Now, p.in.Now
	m.Endpoint.Addr = netip.MustParseAddrPort(fmt.Sprintf("%s:%d", ip, 9000+int(n)))
	m.Registered = fleet.Registered{By: ip, Watched: isWatched}
	p.members = append(slices.Clone(p.members), &m)
	p.setVerdict("web", probe.Good, n)
	p.advance(0)
}

func TestEndpointThatIsReplacedBeforeItsCrashIsNoticedIsNotLost(t *testing.T) {
	for name, c := range map[string]struct {
		age, delay time.Duration // From the old endpoint's start to the new one's, and from there to the detection.
		newIP      string
		isWatched  bool
		isLost     bool
	}{
		"a quick restart":               {time.Hour, time.Second, "10.0.0.7", false, false},
		"an earlier addition":           {time.Hour, time.Minute, "10.0.0.7", false, true},
		"an addition elsewhere":         {time.Hour, time.Second, "10.0.0.8", false, true},
		"endpoints that start together": {time.Millisecond, time.Second, "10.0.0.7", false, true},
		"an agent reports exits itself": {time.Hour, time.Second, "10.0.0.7", true, true},
	} {
		p := newPool(t)
		p.register(4, "10.0.0.7", c.isWatched)
		p.advance(c.age)
		p.register(5, c.newIP, c.isWatched)
		p.advance(c.delay)
		p.setVerdict("web", probe.Dead, 4)
		p.advance(0)
		if loss := p.in.Losses.ByService["web"]; (loss != nil) != c.isLost {
			t.Errorf("%s: the loss is %+v, want one: %t", name, loss, c.isLost)
		}
	}
}

func TestOneNewEndpointReplacesOnlyOneThatCrashed(t *testing.T) {
	for _, isNoticedBefore := range []bool{true, false} { // Whether the first crash is noticed before the new endpoint.
		p := newPool(t)
		p.register(4, "10.0.0.7", false)
		p.register(5, "10.0.0.7", false)
		p.advance(time.Hour)
		if isNoticedBefore {
			p.setVerdict("web", probe.Dead, 4)
			p.advance(time.Second)
		}
		p.register(6, "10.0.0.7", false)
		p.setVerdict("web", probe.Dead, 4, 5)
		p.advance(time.Second)
		if loss := p.in.Losses.ByService["web"]; loss == nil || len(loss.LostAddrs) != 1 || loss.PreviousSize != 5 {
			t.Errorf("noticed before: %t; the loss is %+v, want 1 of 5 endpoints", isNoticedBefore, loss)
		}
	}
}
