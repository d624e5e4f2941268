package eds

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
)

func TestClientsAreBelievedUntilEachProgramHasHadTheTimeToRegisterAgain(t *testing.T) {
	start := time.Unix(10_000, 0)
	for _, tt := range []struct {
		name  string
		term  time.Duration
		other time.Duration // for how long another server had run; 0: there is none
		want  time.Duration
	}{
		{"alone", 30 * time.Second, 0, 30 * time.Second},
		{"alone with many programs", 3 * time.Minute, 0, 3 * time.Minute},
		{"beside a server that knows them all", 30 * time.Second, time.Minute, 10 * time.Second},
		{"beside one that has just started, too", 30 * time.Second, time.Second, 30 * time.Second},
	} {
		until := trustClientsUntil(start, func() regstore.LeaseTerms { return regstore.LeaseTerms{TTL: tt.term} }, func(t time.Time) bool {
			return tt.other > 0 && start.Add(-tt.other).Before(t)
		})
		if got := until().Sub(start); got != tt.want {
			t.Errorf("%s: for %s, want %s", tt.name, got, tt.want)
		}
	}
}
