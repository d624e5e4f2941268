//go:build !race || long

package outlier

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/internal/release"
)

// The new copy is endpoint 0. The releases are those of package release's simulation, and two that hang.
func TestRestingNeitherAcquitsNorCondemnsARelease(t *testing.T) {
	const deploys = 300
	good := failsWith(0)
	for _, c := range []struct {
		name        string
		own, others handler
		isBad       bool
	}{
		{"dead", failsWith(1), good, true},
		{"dead apart from crawlers' 404s", failsWith(0.67), good, true},
		{"only the front page fails", failsWith(0.4), good, true},
		{"it hangs", hangs, good, true},
		{"good", good, good, false},
		{"a warm-up of 10 s that fails", until(10, failsWith(1), good), good, false},
		{"a warm-up of 10 s that hangs", until(10, hangs, good), good, false},
		{"a fix", good, failsWith(1), false},
		{"a broken front page in both", failsWith(0.4), failsWith(0.4), false},
	} {
		for _, perSecond := range []float64{0.5, 2, 50} {
			rejected, longest := 0, 0.0
			for seed := range uint64(deploys) {
				m := newBreakerModel(seed, perSecond, c.own, c.others)
				if m.judgeRelease().Rejects() {
					rejected++
				}
				longest = max(longest, m.second)
			}
			percent := 100 * float64(rejected) / deploys
			t.Logf("%s at %v a second: %.1f%% rejected, within %v s", c.name, perSecond, percent, longest)
			if (c.isBad && percent < 99) || (!c.isBad && percent > 1.5) {
				t.Errorf("%s at %v a second: %.1f%% were rejected", c.name, perSecond, percent)
			}
		}
	}
}

func (m *breakerModel) judgeRelease() release.Verdict {
	var watch release.Watch
	for {
		own, others := loadstats.Compare(m.Counts.Completed("web", m.now), m.service.Endpoints[0].Addr)
		watch.Add(release.Reading{Own: own, Others: others}, m.now)
		watched := time.Duration(m.second) * time.Second
		if verdict := watch.Judge(release.UpdateTerms(watched, release.FirstSettle), m.now); verdict != release.Undecided {
			return verdict
		}
		m.play(1)
	}
}
