package release_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/release"
)

// errorRate is the chance that a request fails, given the seconds since the new copy started.
type errorRate func(second float64) float64

func constant(rate float64) errorRate { return func(float64) float64 { return rate } }

func warmsUp(afterwards float64) errorRate {
	return func(second float64) float64 {
		if second < 10 {
			return 1
		}
		return afterwards
	}
}

// deploy simulates rollcall replace with one old copy, and returns the verdict and how many seconds it took. Requests arrive
// as a Poisson process, and are reported a second late. If isPenalized, the new copy has a tenth of its weight after six
// failures in a row, as under an EDS server's penalty.
func deploy(random *rand.Rand, own, others errorRate, perSecond float64, isPenalized bool) (release.Verdict, int) {
	var watch release.Watch
	var counts, reported release.Reading
	start, arrival, streak := time.Unix(1e9, 0), random.ExpFloat64()/perSecond, 0
	watch.Add(reported, start)
	for second := 1; ; second++ {
		weight := 1.0
		if isPenalized && streak >= 6 {
			weight = 0.1
		}
		for ; arrival < float64(second); arrival += random.ExpFloat64() / perSecond {
			requests, rate := &counts.Others, others
			if random.Float64() < weight/(weight+1) {
				requests, rate = &counts.Own, own
			}
			requests.Sent++
			requests.Done++
			hasFailed := random.Float64() < rate(arrival)
			if hasFailed {
				requests.Failed++
			}
			switch {
			case requests != &counts.Own:
			case hasFailed && others(arrival) < 0.2:
				streak++
			default:
				streak = 0
			}
		}
		watched := time.Duration(second) * time.Second
		watch.Add(reported, start.Add(watched))
		reported = counts
		if v := watch.Judge(release.UpdateTerms(watched, release.FirstSettle), start.Add(watched)); v != release.Undecided {
			return v, second
		}
	}
}

// The front page is 40% of the requests, and crawlers' requests for missing pages are a third.
func TestSimulatedDeploysRejectBadReleasesAndAcceptGoodOnes(t *testing.T) {
	const deploys = 2000
	allRates := []float64{0.5, 2, 50}
	for i, tt := range []struct {
		name        string
		own, others errorRate
		isBad       bool
		perSecond   []float64
	}{
		{"dead", constant(1), constant(0), true, allRates},
		{"dead apart from crawlers' 404s", constant(0.67), constant(0), true, allRates},
		{"only the front page fails", constant(0.4), constant(0), true, allRates},
		{"a tenth fails", constant(0.1), constant(0), true, []float64{50}},
		{"good", constant(0), constant(0), false, allRates},
		{"good, with 1% of errors in both", constant(0.01), constant(0.01), false, allRates},
		{"a warm-up of 10 s", warmsUp(0), constant(0), false, allRates},
		{"a warm-up, with 5% of errors in both", warmsUp(0.05), constant(0.05), false, allRates},
		{"a fix", constant(0), constant(1), false, allRates},
		{"a fix of the front page", constant(0), constant(0.4), false, allRates},
		{"a broken URL with 20% of the requests", constant(0.2), constant(0.2), false, allRates},
		{"a broken front page in both", constant(0.4), constant(0.4), false, allRates},
		{"a broken URL with 80% of the requests", constant(0.8), constant(0.8), false, allRates},
		{"only a broken URL", constant(1), constant(1), false, allRates},
	} {
		for _, perSecond := range tt.perSecond {
			random := rand.New(rand.NewPCG(uint64(i), uint64(perSecond*10)))
			var rejected float64
			var seconds []int
			for n := range deploys {
				verdict, took := deploy(random, tt.own, tt.others, perSecond, n%2 == 0)
				if verdict.Rejects() {
					rejected += 100.0 / deploys
				}
				seconds = append(seconds, took)
			}
			slices.Sort(seconds)
			t.Logf("%s at %v a second: %.2f%% rejected, after a median of %d s and at most %d s",
				tt.name, perSecond, rejected, seconds[deploys/2], seconds[deploys-1])
			if (tt.isBad && rejected < 99) || (!tt.isBad && rejected > 1.5) {
				t.Errorf("%s at %v a second: %.2f%% were rejected", tt.name, perSecond, rejected)
			}
		}
	}
}

func TestCleanReleaseIsWatchedForLongerOnlyOnAQuietSite(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for perSecond, wantSeconds := range map[float64]int{1e-9: 20, 0.05: 60, 0.5: 60, 2: 60, 10: 20, 50: 20} {
		for range 200 {
			if _, took := deploy(random, constant(0), constant(0), perSecond, false); took > wantSeconds {
				t.Fatalf("at %v requests a second, it took %d s, want at most %d s", perSecond, took, wantSeconds)
			}
		}
	}
}
