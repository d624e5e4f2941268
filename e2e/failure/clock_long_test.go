package failure

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The wall clock of one of two EDS servers is set an hour ahead and back. Durations end on time at
// both, an end at a time is noticed, and overrides made meanwhile can be replaced at
// both, also if the clock was wrong by a day or ten years.
func TestReleaseFleetToleratesAClockJumpOnOneServer(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	ordinary := h.Binary
	withClock, set := harness.BinaryWithClock(t)
	h.Binary = withClock
	other := harness.FreeAddresses(t)
	h.AddEDS("--join", other.Gossip)
	h.Binary = ordinary
	second := must.Get(h.StartEDSAt(other, "--join", h.Addresses.Gossip))(t)
	apis := []*localfleet.API{h.API, localfleet.NewAPI(other.HTTP)}
	if err := second.Await(harness.Context(t), apis[1].Ready); err != nil {
		t.Fatal(err)
	}
	h.AwaitPeer(apis[0], other.Gossip)
	h.AwaitPeer(apis[1], h.Addresses.Gossip)
	change := func(api *localfleet.API, method, path, body string, want int) {
		t.Helper()
		must.Get(api.Expect(harness.Context(t), want, method, path, body))(t)
	}
	// inForce waits until the servers agree whether the override is in force, and returns how long
	// it took.
	inForce := func(service string, want bool, of ...*localfleet.API) time.Duration {
		t.Helper()
		began := time.Now()
		for _, api := range of {
			if err := localfleet.Eventually(harness.Context(t), func(ctx context.Context) error {
				body, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/overrides", "")
				if err == nil && strings.Contains(body, `"`+service+`"`) != want {
					err = fmt.Errorf("want %q in force: %v, got %s", service, want, body)
				}
				return err
			}); err != nil {
				t.Fatal(err)
			}
		}
		return time.Since(began)
	}
	// The test must see the expiring override at both servers before it ends, also on a busy machine.
	const drain, expiring = `{"state":"drain"}`, `{"state":"drain","expires_in":"20s"}`
	onTime := func(service string, made time.Time) {
		t.Helper()
		if inForce(service, false, apis...); time.Since(made) < 20*time.Second { // by a wrong clock it would last an hour more
			t.Errorf("what lasts 20 s ended after %s", time.Since(made))
		}
	}

	made := time.Now()
	change(apis[0], http.MethodPatch, "/edsservice/set-ahead/hosts/10.1.2.3:80", expiring, 200)
	inForce("set-ahead", true, apis...)
	set("+3600")
	onTime("set-ahead", made)

	made = time.Now()
	change(apis[0], http.MethodPatch, "/edsservice/made-ahead/hosts/10.1.2.3:80", expiring, 200)
	change(apis[0], http.MethodPatch, "/edsservice/overruled/hosts/10.1.2.3:80", drain, 200)
	inForce("made-ahead", true, apis...)
	inForce("overruled", true, apis...)
	set("+0")
	onTime("made-ahead", made)

	change(apis[1], http.MethodDelete, "/edsservice/overruled/hosts/10.1.2.3:80", "", 204)
	inForce("overruled", false, apis...)
	change(apis[0], http.MethodPatch, "/edsservice/overruled/hosts/10.1.2.3:80", drain, 200)
	inForce("overruled", true, apis...)
	change(apis[0], http.MethodDelete, "/edsservice/overruled/hosts/10.1.2.3:80", "", 204)
	inForce("overruled", false, apis...)

	until := url.QueryEscape(time.Now().Add(50 * time.Minute).UTC().Format(time.RFC3339))
	change(apis[0], http.MethodPost, "/edsservice/moment?until="+until, `{"hosts":[{"ip_address":"10.1.2.3","port":80}]}`, 201)
	inForce("moment", true, apis...)
	set("+3600")
	t.Logf("a clock that was set was noticed after %s", inForce("moment", false, apis[0]))
	inForce("moment", true, apis[1])
	set("+0")
	inForce("moment", true, apis...)

	for service, wrong := range map[string]string{"a-day-ahead": "+90000", "ten-years-ahead": "+315360000", "a-day-behind": "-90000"} {
		host := "/edsservice/" + service + "/hosts/10.1.2.3:80"
		set(wrong)
		change(apis[0], http.MethodPatch, host, drain, 200)
		set("+0")
		corrected := inForce(service, true, apis...)
		set(wrong)
		change(apis[0], http.MethodDelete, host, "", 204)
		took := inForce(service, false, apis...)
		set("+0")
		change(apis[0], http.MethodPatch, host, drain, 200)
		inForce(service, true, apis...)
		for _, api := range apis {
			change(api, http.MethodDelete, host, "", 204)
			inForce(service, false, apis...)
			change(api, http.MethodPatch, host, drain, 200)
			inForce(service, true, apis...)
		}
		t.Logf("%s: %s after the clock was right, %s while it was wrong", service, corrected, took)
	}
}
