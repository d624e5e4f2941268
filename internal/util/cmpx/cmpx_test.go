package cmpx_test

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

func TestOnlyEarlierNonZeroTakesTheZeroTimeForNever(t *testing.T) {
	var zero time.Time
	first, second := time.Unix(1, 0), time.Unix(2, 0)
	for _, tt := range []struct{ a, b, earlier, nonZero, later time.Time }{
		{first, second, first, first, second},
		{first, first, first, first, first},
		{zero, first, zero, first, first},
		{zero, zero, zero, zero, zero},
	} {
		want := [...]time.Time{tt.earlier, tt.nonZero, tt.later}
		for _, pair := range [][2]time.Time{{tt.a, tt.b}, {tt.b, tt.a}} {
			a, b := pair[0], pair[1]
			if got := [...]time.Time{cmpx.Earlier(a, b), cmpx.EarlierNonZero(a, b), cmpx.Later(a, b)}; got != want {
				t.Errorf("for %v and %v, got %v, want %v", a, b, got, want)
			}
		}
	}
}
