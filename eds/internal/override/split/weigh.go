package split

import (
	"math"
	"math/bits"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Endpoint is an endpoint in service whose group has a non-zero share.
type Endpoint struct {
	Group  int
	Weight uint32 // The endpoint's own weight, relative to the others in its group.
}

// Result holds the weights that implement a Split, and the shares that they achieve.
type Result struct {
	Weights []uint32 // One for each endpoint.
	Shares  []Share  // The share that each group actually gets.
	Dropped Share    // The share of the groups without endpoints, unless it goes to the others.
	// A group misses its share by more than absoluteTolerance, because weights have a limited range.
	Off bool
}

const (
	tolerance = 1000 // Acceptable error in a group's share, in millionths of that share.
	coarse    = 10   // Acceptable error where relativeTolerance cannot be met: 0.01% of all requests.
)

// scales are the scale factors that Weigh tries, as powers of two. A factor is the weight of an endpoint in the largest
// group whose own weight is 1. That group's weights therefore stay the same when endpoints come and go, and only the
// other groups' weights change. The first scale is precise enough for most services, and leaves room to grow.
var scales = [...]int{10, 13, 15, 7, 4, 1, -2, -5, -8, -11, -14}

// Weigh computes the weight of each endpoint. Rounding errors are carried from one endpoint to the next, so that each
// group's sum is right. Equal endpoints may therefore get slightly different weights, depending on their order.
func (s *Split) Weigh(endpoints []Endpoint) Result {
	own := make([]uint64, len(s.Groups))
	for _, e := range endpoints {
		own[e.Group] += uint64(e.Weight)
	}
	first, present := 0, Share(0)
	for g, group := range s.Groups {
		if own[g] == 0 {
			continue
		}
		present += group.Share
		if own[first] == 0 || group.Share >= s.Groups[first].Share {
			first = g
		}
	}
	best, least := Result{Shares: make([]Share, len(s.Groups))}, uint64(math.MaxUint64)
	if present == 0 {
		return best
	}
	for _, scale := range scales {
		weights, sums := s.weights(endpoints, own, first, scale)
		if off := s.off(sums, present); off < least {
			best.Weights, least = weights, off
			s.reached(&best, sums, present)
		}
		if least <= tolerance {
			return best
		}
	}
	all := Whole - best.Dropped
	for g, group := range s.Groups {
		want := Share(uint64(group.Share) * uint64(all) / uint64(present))
		best.Off = best.Off || own[g] > 0 && max(best.Shares[g], want)-min(best.Shares[g], want) > coarse
	}
	return best
}

// weights scales the endpoints' own weights, and also returns their sum for each group.
func (s *Split) weights(endpoints []Endpoint, own []uint64, first, scale int) (weights []uint32, sums []uint64) {
	factors := make([]factor, len(s.Groups))
	for g, group := range s.Groups {
		if own[g] > 0 {
			factors[g] = ratio(uint64(group.Share)*own[first], uint64(s.Groups[first].Share)*own[g]).shift(scale)
		}
	}
	weights, sums = make([]uint32, len(endpoints)), make([]uint64, len(s.Groups))
	before := make([]uint64, len(s.Groups)) // Running sum of each group's unscaled weights.
	for i, e := range endpoints {
		f, from := factors[e.Group], before[e.Group]
		before[e.Group] += uint64(e.Weight)
		w := min(max(f.times(before[e.Group])-f.times(from), 1), fleet.MaxWeight)
		weights[i] = uint32(w)
		sums[e.Group] += w
	}
	return weights, sums
}

// maxError returns the largest relative error in any group's share, in millionths.
func (s *Split) off(sums []uint64, present Share) (most uint64) {
	total := sum(sums)
	if total > math.MaxUint32 { // Envoy sums weights in 32 bits.
		return math.MaxUint64 - 1
	}
	for g, group := range s.Groups {
		if sums[g] == 0 {
			continue
		}
		is, want := sums[g]*uint64(present), total*uint64(group.Share)
		high, low := bits.Mul64(max(is, want)-min(is, want), 1_000_000)
		if high >= want {
			return math.MaxUint64 - 1
		}
		by, _ := bits.Div64(high, low, want)
		most = max(most, by)
	}
	return most
}

// fillShares computes the share that each group gets. If a ramp's group has no endpoints, its share is not dropped. It
// goes back to the other endpoints, which had it before the ramp.
func (s *Split) reached(r *Result, sums []uint64, present Share) {
	all := Whole
	if !s.Overflow && (s.Ramp == nil || sums[0] > 0) {
		all, r.Dropped = present, Whole-present
	}
	total := sum(sums)
	for g := range sums {
		r.Shares[g] = Share((sums[g]*uint64(all) + total/2) / total)
	}
}

func sum(of []uint64) (total uint64) {
	for _, n := range of {
		total += n
	}
	return total
}

// factor is the number mantissa × 2^exponent. The mantissa is short, so a change of less than 0.1% usually leaves the
// factor as it is, and large factors are integers. Hardware floating point is avoided because its rounding can differ
// between processors.
type factor struct {
	digits   uint64
	exponent int
}

const digits = 11

// ratio returns a / b. Both must be between 1 and 2^51.
func ratio(a, b uint64) factor {
	exponent := 0
	for ; a < b<<(digits-1); a <<= 1 {
		exponent--
	}
	for ; a >= b<<digits; b <<= 1 {
		exponent++
	}
	return factor{(a + b/2) / b, exponent}
}

func (f factor) shift(by int) factor { return factor{f.digits, f.exponent + by} }

// times returns n × f, rounded. n must be below 2^40. Products far beyond the range of weights are capped.
func (f factor) times(n uint64) uint64 {
	if f.exponent >= 0 {
		return n * f.digits << min(f.exponent, 12)
	}
	if f.exponent < -63 {
		return 0
	}
	return (n*f.digits + 1<<(-f.exponent-1)) >> -f.exponent
}
