package split

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// canary has 5 % for version 2 and 95 % for version 1.
func canary() *Split {
	return &Split{Tag: "version", Groups: []Group{{Value: "1", Share: 95_000}, {Value: "2", Share: 5_000}}}
}

// members are so many endpoints of weight 1 in each group.
func members(counts ...int) (list []Endpoint) {
	for g, n := range counts {
		for range n {
			list = append(list, Endpoint{g, 1})
		}
	}
	return list
}

// parts returns what each group gets by its weights.
func parts(groups int, list []Endpoint, weights []uint32) []float64 {
	got, total := make([]float64, groups), 0.0
	for i, e := range list {
		got[e.Group] += float64(weights[i])
		total += float64(weights[i])
	}
	for g := range got {
		got[g] /= total
	}
	return got
}

// ofAll turns a part of all requests into one of those that are not dropped, which the weights share out.
func ofAll(part float64, r Result) float64 { return part * float64(Whole) / float64(Whole-r.Dropped) }

func TestGroupsGetTheirShares(t *testing.T) { rapid.Check(t, groupsGetTheirShares) }

func groupsGetTheirShares(t *rapid.T) {
	s, list := draw(t)
	r := s.Weigh(list)
	present := Share(0)
	for g, group := range s.Groups {
		if slices.ContainsFunc(list, func(e Endpoint) bool { return e.Group == g }) {
			present += group.Share
		}
	}
	if (!s.Overflow && r.Dropped != Whole-present) || (s.Overflow && r.Dropped != 0) {
		t.Fatalf("%s dropped, %s present", r.Dropped, present)
	}
	for i, w := range r.Weights {
		if w < 1 || w > fleet.MaxWeight {
			t.Fatalf("weight %d of endpoint %d", w, i)
		}
	}
	got := parts(len(s.Groups), list, r.Weights)
	for g, group := range s.Groups {
		want := float64(group.Share) / float64(present)
		off := max(want*0.0011, ofAll(0.00012, r))
		if got[g] > 0 && !r.Imprecise && (got[g] < want-off || got[g] > want+off) {
			t.Fatalf("%s gets %.5f, want %.5f", s.GroupName(g), got[g], want)
		}
	}
	for i, e := range list { // who weighs more than another of its group still does
		for j := range list[:i] {
			if o := list[j]; !r.Imprecise && o.Group == e.Group && o.Weight > e.Weight && r.Weights[j]+1 < r.Weights[i] {
				t.Fatalf("own weights %d and %d became %d and %d", o.Weight, e.Weight, r.Weights[j], r.Weights[i])
			}
		}
	}
}

// draw returns a split, and endpoints in some of its groups.
func draw(t *rapid.T) (*Split, []Endpoint) {
	s := &Split{Tag: "version", Overflow: rapid.Bool().Draw(t, "overflow")}
	rest := Whole
	for n := rapid.IntRange(1, 4).Draw(t, "groups"); n > 0 && rest > 0; n-- {
		share := rest
		if n > 1 {
			share = Share(rapid.Uint32Range(1, uint32(rest)).Draw(t, "share"))
		}
		s.Groups, rest = append(s.Groups, Group{Value: string(rune('a' + len(s.Groups))), Share: share}), rest-share
	}
	most := rapid.SampledFrom([]uint32{1, 10, fleet.MaxWeight}).Draw(t, "most")
	list := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Endpoint {
		return Endpoint{rapid.IntRange(0, len(s.Groups)-1).Draw(t, "group"), rapid.Uint32Range(1, most).Draw(t, "weight")}
	}), 1, 200).Draw(t, "endpoints")
	return s, list
}

// An endpoint more in a group gives each of the others there less, and changes nothing for other
// groups.
func TestSharesAreMonotoneInTheMembers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, list := draw(t)
		more := append(slices.Clone(list), Endpoint{list[0].Group, 1})
		was, now := s.Weigh(list), s.Weigh(more)
		if was.Imprecise || now.Imprecise {
			return
		}
		before, after := parts(len(s.Groups), list, was.Weights), parts(len(s.Groups), more, now.Weights)
		for g := range before {
			if off := max(before[g]*0.003, ofAll(0.0003, was)); after[g] < before[g]-off || after[g] > before[g]+off {
				t.Fatalf("%s: %.5f, then %.5f", s.GroupName(g), before[g], after[g])
			}
		}
		least := ofAll(0.0003, was)
		for g := range s.Groups { // the others there make room for it
			of := func(weights []uint32) (sum float64) {
				for i, e := range list {
					if e.Group == g {
						sum += float64(weights[i])
					}
				}
				return sum
			}
			total := func(weights []uint32) (sum float64) {
				for _, w := range weights {
					sum += float64(w)
				}
				return sum
			}
			if was, now := of(was.Weights)/total(was.Weights), of(now.Weights)/total(now.Weights); now > was+max(was*0.003, least) {
				t.Fatalf("the same endpoints of %s get %.5f, then %.5f", s.GroupName(g), was, now)
			}
		}
	})
}

func TestTheLargestGroupKeepsItsWeights(t *testing.T) {
	s := canary()
	for _, counts := range [][2]int{{100, 1}, {100, 2}, {100, 5}, {101, 5}, {120, 5}, {50, 5}, {100, 50}} {
		r := s.Weigh(members(counts[0], counts[1]))
		for i, w := range r.Weights[:counts[0]] {
			if w != 1024 {
				t.Errorf("%v: weight %d of endpoint %d, want 1024", counts, w, i)
				break
			}
		}
		if r.Shares[1] < 4995 || r.Shares[1] > 5005 {
			t.Errorf("%v: %s", counts, r.Shares[1])
		}
	}
}

// One of thousands that joins changes a share by less than is worth new weights for all.
func TestOneOfManyLeavesAllWeights(t *testing.T) {
	s, changes := canary(), 0
	was := s.Weigh(members(8000, 2)).Weights
	for n := 8001; n <= 8100; n++ {
		now := s.Weigh(members(n, 2)).Weights
		if now[n] != was[n-1] {
			changes++
		}
		was = now
	}
	if changes > 30 {
		t.Errorf("100 endpoints that joined changed the weights of the others %d times", changes)
	}
}

func TestWhatWeightsCannotReachIsReported(t *testing.T) {
	s := &Split{Tag: "version", Groups: []Group{{Value: "1", Share: 99_900}, {Value: "2", Share: 100}}}
	r := s.Weigh(members(1, 1000))
	if !r.Imprecise || r.Shares[1] < 1500 || r.Shares[1] > 3500 {
		t.Errorf("%+v", r.Shares)
	}
	if r := s.Weigh(members(1, 30)); r.Imprecise {
		t.Errorf("off although it can be reached: %+v", r.Shares)
	}
}

func TestTheShareOfAnEmptyGroupIsDroppedUnlessItOverflows(t *testing.T) {
	s := canary()
	if r := s.Weigh(members(0, 3)); r.Dropped != 95_000 || r.Shares[1] != 5_000 {
		t.Errorf("%+v", r)
	}
	s.Overflow = true
	if r := s.Weigh(members(0, 3)); r.Dropped != 0 || r.Shares[1] != Whole {
		t.Errorf("%+v", r)
	}
}

func TestTheRestTakesTheRequestsOfARampWithoutEndpoints(t *testing.T) {
	s := rampSplit().AtStep(1)
	if r := s.Weigh([]Endpoint{{Group: 1, Weight: 1}}); r.Dropped != 0 || r.Shares[1] != Whole {
		t.Errorf("%+v", r)
	}
	if r := s.Weigh([]Endpoint{{Group: 0, Weight: 1}}); r.Dropped != 75_000 || r.Shares[0] != 25_000 {
		t.Errorf("the new version alone: %+v", r)
	}
}

func TestCheckNamesWhatIsWrong(t *testing.T) {
	for want, s := range map[string]Split{
		`tag is "": want the name of a tag`: {Groups: []Group{{Rest: true, Share: Whole}}},
		`0 groups: want 1 to 16`:            {Tag: "version"},
		`the shares add up to 99.5 %: want 100 %, or rest: for all other endpoints`: {Tag: "version", Groups: []Group{{Value: "1", Share: 99_500}}},
		`groups are not sorted, or "1" is given twice`:                              {Tag: "version", Groups: []Group{{Value: "1", Share: 1}, {Value: "1", Share: 1}}},
		`the value of canary is "1": want true or false`:                            {Tag: "canary", Groups: []Group{{Value: "1", Share: Whole}}},
		`the rest has a value, or is not last`:                                      {Tag: "version", Groups: []Group{{Rest: true}, {Value: "1", Share: Whole}}},
	} {
		if err := s.Check(); err == nil || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
	if err := canary().Check(); err != nil {
		t.Error(err)
	}
}

func TestPercentIsExact(t *testing.T) {
	for p, want := range map[float64]string{0: "0 %", 0.1: "0.1 %", 33.333: "33.333 %", 99.999: "99.999 %", 100: "100 %"} {
		if s, ok := FromPercent(p); !ok || s.String() != want {
			t.Errorf("%v: %s, %t", p, s, ok)
		}
	}
	for _, p := range []float64{-1, 100.1, 0.0001} {
		if _, ok := FromPercent(p); ok {
			t.Errorf("%v is a share", p)
		}
	}
}
