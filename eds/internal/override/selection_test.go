package override

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestInvalidOverridesWithEndpointSelectorsAreRejected(t *testing.T) {
	zone := Selection{InZone: "a"}.Key()
	for name, tt := range map[string]struct {
		o    Override
		want string // Empty if the override is valid.
	}{
		"a zone":                {Override{Key: zone, State: Drain}, ""},
		"special characters":    {Override{Key: Selection{InZone: "a&b = c", WithTag + "x&=": "ü"}.Key(), State: Drain}, ""},
		"an address":            {Override{Key: Selection{AtAddress: "fd00::1"}.Key(), State: Drain}, ""},
		"a host name":           {Override{Key: Selection{AtAddress: "web-1"}.Key(), State: Drain}, "want an IP address"},
		"an upper-case address": {Override{Key: Selection{AtAddress: "FD00::1"}.Key(), State: Drain}, "canonical"},
		"unsorted conditions":   {Override{Endpoint: "zone=a&region=eu", State: Drain}, "canonical"},
		"a repeated condition":  {Override{Endpoint: "zone=a&zone=b", State: Drain}, "canonical"},
		"an empty zone":         {Override{Key: Selection{InZone: ""}.Key(), State: Drain}, "zone is empty"},
		"a tag without name":    {Override{Key: Selection{WithTag: "x"}.Key(), State: Drain}, "unknown"},
		"a zone as a tag":       {Override{Key: Selection{WithTag + "az": "a"}.Key(), State: Drain}, "use zone"},
		"a canary":              {Override{Key: Selection{WithTag + "canary": "true"}.Key(), State: Drain}, ""},
		"an invalid canary":     {Override{Key: Selection{WithTag + "canary": "1"}.Key(), State: Drain}, "want true or false"},
		"an unknown condition":  {Override{Key: Selection{"az": "a"}.Key(), State: Drain}, `"az" is unknown`},
		"no condition":          {Override{Key: Key{}, State: Drain}, "empty"},
		"no state":              {Override{Key: zone}, "state drain is all"},
		"force":                 {Override{Key: zone, State: Force}, `state is "force": want drain`},
		"a weight":              {Override{Key: zone, State: Drain, Weight: 5}, "state drain is all"},
		"a list":                {Override{Key: zone, Mode: Pin, State: Drain}, "mode and hosts can be set only for a list"},
	} {
		t.Run(name, func(t *testing.T) {
			err := tt.o.Check()
			if (tt.want == "" && err != nil) || (tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want))) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

func TestSelectorMatchesOnlyEndpointsThatMeetAllItsConditions(t *testing.T) {
	e := &fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Locality: fleet.Locality{Region: "eu", Zone: "a"}, Canary: true, Tags: map[string]string{"version": "2"}}
	for text, want := range map[string]bool{
		"zone=a": true, "zone=b": false, "region=eu&zone=a": true, "region=us&zone=a": false, "ip=10.0.0.1": true, "ip=10.0.0.2": false,
		"tag.version=2": true, "tag.version=1": false, "tag.stage=prod": false, "tag.canary=true": true, "tag.version=2&zone=b": false,
	} {
		if got := (Key{Endpoint: text}).Selection().Matches(e); got != want {
			t.Errorf("%s: Matches returned %v, want the opposite", text, got)
		}
	}
}

func TestNumberOfActiveOverridesWithEndpointSelectorsIsLimited(t *testing.T) {
	s, _ := open(t, filepath.Join(t.TempDir(), "db"))
	for i := range MaxSelections {
		set(t, s, Override{Key: Selection{InZone: fmt.Sprint(i)}.Key(), State: Drain})
	}
	set(t, s, Override{Key: Selection{InZone: "0"}.Key(), State: Drain}) // An existing selection can still be written.
	one := Override{Key: Selection{InZone: "more"}.Key(), State: Drain}
	change := func(Override, bool) (Override, error) { return one, nil }
	if _, _, err := s.Edit(Edit{Key: one.Key, Change: change}); !errors.Is(err, ErrFull) {
		t.Errorf("a selection over the limit returned %v, want ErrFull", err)
	}
	set(t, s, Override{Key: Selection{InZone: "0"}.Key(), Revoked: true})
	set(t, s, one)
}
