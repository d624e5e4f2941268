package override

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	annEntry  = "ann=AAAAAAAAAAAAAAAAAAAAAAAAAAA"
	onlyAnn   = fleet.AccessListMarker + "192.0.2.0/24," + annEntry
	annAndBob = onlyAnn + ",bob=BBBBBBBBBBBBBBBBBBBBBBBBBBA"
)

func loginAt(s *Store) string {
	o, _ := s.Get(shopSettings.ID())
	return o.ForwardAuth
}

func TestAccessListIsSentAsAMarkerAndTwoListsAndFailsClosedIfTheyAreSeparated(t *testing.T) {
	source := newStore(t)
	editSettings(t, source, func(o *Override) { o.ForwardAuth = onlyAnn })
	sent := encodeRecords(t, source.DrainOutbox())
	const marker, lists = `"forward_auth":"@rollcall/"`, `"allow":"192.0.2.0/24",`
	if want := `"Extra":{` + lists + marker + `,"users":"` + annEntry + `"}`; !strings.Contains(sent, want) {
		t.Fatalf("the records lack %s: %s", want, sent)
	}
	for name, tt := range map[string]struct {
		change *strings.Replacer
		want   string
	}{
		"whole":           {strings.NewReplacer(), onlyAnn},
		"without lists":   {strings.NewReplacer(lists, "", annEntry, ""), fleet.AccessListMarker},
		"an unknown hash": {strings.NewReplacer(annEntry, "ann=sha256.AAAA"), fleet.AccessListMarker},
		"another login":   {strings.NewReplacer(marker, `"forward_auth":"gate/check"`), "gate/check"},
	} {
		s := newStore(t)
		receive(t, s, tt.change.Replace(sent))
		if got := loginAt(s); got != tt.want {
			t.Errorf("%s: the login is %q, want %q", name, got, tt.want)
		}
		editSettings(t, s, func(o *Override) { o.ForwardAuth = "" })
		if o, exists := s.Get(shopSettings.ID()); exists {
			t.Errorf("%s: removing the login leaves %v", name, o.Extra)
		}
	}
}

func TestRevocationSurvivesARepeatedSettingAtAServerThatHasMissedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, lagging := newStore(t), newStore(t)
		editSettings(t, first, func(o *Override) { o.ForwardAuth = annAndBob })
		receive(t, lagging, encodeRecords(t, first.DrainOutbox()))
		time.Sleep(time.Second)
		editSettings(t, first, func(o *Override) { o.ForwardAuth = onlyAnn })
		time.Sleep(time.Second)
		editSettings(t, lagging, func(o *Override) { o.Sticky = "true" }) // This repeats the record that holds the login.

		receive(t, lagging, encodeRecords(t, first.DrainOutbox()))
		receive(t, first, encodeRecords(t, lagging.DrainOutbox()))
		if loginAt(first) != onlyAnn || loginAt(lagging) != onlyAnn {
			t.Errorf("the logins are %q and %q, want only ann", loginAt(first), loginAt(lagging))
		}
	})
}
