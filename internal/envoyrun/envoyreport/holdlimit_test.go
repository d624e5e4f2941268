package envoyreport

import (
	"testing"
	"time"
)

func TestHoldLimitGetsOneWarningAMinuteWhileItRefusesConnections(t *testing.T) {
	var watch holdLimitWatch
	for _, step := range []struct {
		second    int64
		overflows uint64
		want      bool
	}{
		{0, 0, false},
		{10, 5, true},
		{60, 9, false},
		{70, 12, true},
		{200, 12, false},
		{210, 1, true}, // The counter was reset.
	} {
		if got := watch.observe(time.Unix(step.second, 0), step.overflows); got != step.want {
			t.Errorf("the result of %+v is %t", step, got)
		}
	}
}
