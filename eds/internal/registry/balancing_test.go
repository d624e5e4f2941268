package registry

import (
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

func withPolicy(policy string) func(*Options) { return func(o *Options) { o.Policy = policy } }

// assertWeights checks the weights that Envoys receive, and those that all other clients do.
func assertWeights(t *testing.T, s *script, wantForEnvoy, wantForOthers []uint32) {
	t.Helper()
	var forEnvoy, forOthers []uint32
	for ep := range s.snap.Services[0].EachServed() {
		forEnvoy, forOthers = append(forEnvoy, ep.WeightForEnvoy()), append(forOthers, ep.Weight)
	}
	if !slices.Equal(forEnvoy, wantForEnvoy) || !slices.Equal(forOthers, wantForOthers) {
		t.Errorf("the weights are %v for Envoy and %v for others, want %v and %v",
			forEnvoy, forOthers, wantForEnvoy, wantForOthers)
	}
}

func assertBalancingRule(t *testing.T, s *script, name, want string) {
	t.Helper()
	ep, _ := s.endpoint(name)
	rules := s.snap.Services[0].BalancingRules(&ep, s.registry.opts.Policy, "")
	if (want == "" && len(rules) > 0) || (want != "" && (len(rules) != 1 || !strings.Contains(rules[0].Result, want))) {
		t.Errorf("the rules for %s are %v, want %q", name, rules, want)
	}
}

func TestAdaptiveLoadBalancingMakesEnvoyWeightsUnequalDuringAnEvenTrafficSplit(t *testing.T) {
	const evenSplit = "a-d join\nc d newer\nsplit 50"
	even := []uint32{1024, 1024, 1024, 1024}
	s := play(t, evenSplit, withPolicy(override.PolicyAdaptive))
	assertWeights(t, s, []uint32{1024, 1024, 1025, 1025}, even)
	assertBalancingRule(t, s, "a", "has a split")

	s.line([]string{"split", "off"})
	assertWeights(t, s, []uint32{1, 1, 1, 1}, []uint32{1, 1, 1, 1})
	assertBalancingRule(t, s, "a", "")

	for _, policy := range []string{override.PolicyRoundRobin, override.PolicyLeastRequest} {
		s := play(t, evenSplit, withPolicy(policy))
		assertWeights(t, s, even, even)
		assertBalancingRule(t, s, "a", "")
	}
}

func TestBalancingRuleHasAWeightPercentOnlyForThePenalizedEndpoint(t *testing.T) {
	s := play(t, "a-c join", withPolicy(override.PolicyAdaptive))
	s.in.Penalties = map[string][]probe.Key{"s": {s.key("b")}}
	s.decide()
	for name, want := range map[string]int{"a": 0, "b": 10} {
		ep, _ := s.endpoint(name)
		rules := s.snap.Services[0].BalancingRules(&ep, override.PolicyAdaptive, "")
		if len(rules) != 1 || rules[0].WeightPercent != want {
			t.Errorf("the rules for %s are %+v, want one with a WeightPercent of %d", name, rules, want)
		}
	}
}

func TestOutlierPenaltyLowersEndpointWeightOnlyForEnvoyClients(t *testing.T) {
	s := play(t, "a-c join", withPolicy(override.PolicyAdaptive))
	s.in.Penalties = map[string][]probe.Key{"s": {s.key("b")}}
	s.decide()
	assertWeights(t, s, []uint32{10, 1, 10}, []uint32{1, 1, 1})
	assertBalancingRule(t, s, "a", "another endpoint")
	assertBalancingRule(t, s, "b", "10% of its weight")

	s.in.Penalties = nil
	s.decide()
	assertWeights(t, s, []uint32{1, 1, 1}, []uint32{1, 1, 1})
}

func TestConsecutiveFailuresAloneLowerEndpointWeightByOnePercent(t *testing.T) {
	s := play(t, "a-c join", withPolicy(override.PolicyAdaptive))
	s.in.Streaks = map[string][]probe.Key{"s": {s.key("b")}}
	s.decide()
	assertWeights(t, s, []uint32{100, 99, 100}, []uint32{1, 1, 1})
	assertBalancingRule(t, s, "a", "latest requests to another endpoint")
	assertBalancingRule(t, s, "b", "latest requests to it")
	if ep, _ := s.endpoint("b"); ep.Penalized {
		t.Error("the endpoint is penalized")
	}

	s.in.Penalties = map[string][]probe.Key{"s": {s.key("c")}}
	s.decide()
	assertWeights(t, s, []uint32{100, 99, 10}, []uint32{1, 1, 1})

	s.in.Penalties = map[string][]probe.Key{"s": {s.key("b")}}
	s.decide()
	assertWeights(t, s, []uint32{10, 1, 10}, []uint32{1, 1, 1})

	s.in.Penalties = nil
	s.in.Streaks = nil
	s.decide()
	assertWeights(t, s, []uint32{1, 1, 1}, []uint32{1, 1, 1})
	assertBalancingRule(t, s, "b", "")
}

func TestPenaltyTakesThePlaceOfAStreakInTheSnapshot(t *testing.T) {
	s := play(t, "a-c join", withPolicy(override.PolicyAdaptive))
	s.in.Streaks = map[string][]probe.Key{"s": {s.key("b")}}
	s.in.Penalties = s.in.Streaks
	s.decide()
	assertWeights(t, s, []uint32{10, 1, 10}, []uint32{1, 1, 1})
	if ep, _ := s.endpoint("b"); !ep.Penalized || ep.OnStreak {
		t.Errorf("the endpoint is %+v", ep)
	}
}

func TestOutlierPenaltyAppliesWhenATrafficSplitSendsEverythingToOneGroup(t *testing.T) {
	s := play(t, "a-d join\nb c d newer\nsplit 100", withPolicy(override.PolicyAdaptive))
	s.in.Penalties = map[string][]probe.Key{"s": {s.key("b")}}
	s.decide()
	if !s.snap.Services[0].MayPenalize(override.PolicyAdaptive) {
		t.Error("the service cannot be penalized")
	}
	assertBalancingRule(t, s, "b", "10% of its weight")
}

func TestBalancingExplanationMentionsUnequalWeightsDuringSlowStart(t *testing.T) {
	s := play(t, "a-c join\n10m warmup 50s\n10m d join", withPolicy(override.PolicyFullScan))
	assertWeights(t, s, []uint32{10, 10, 10, 1}, []uint32{10, 10, 10, 1})
	assertBalancingRule(t, s, "a", "weights differ")
}

func TestRestingEndpointStaysInServiceAndItsRulesSayWhy(t *testing.T) {
	s := play(t, "a-c join", withPolicy(override.PolicyAdaptive))
	for rest, isResting := range map[Rest]bool{
		{Cause: RequestsHang}:                  true,
		{Cause: RequestsHang, IsOnTrial: true}: false,
		{}:                                     false,
	} {
		s.in.Rests = map[string]map[probe.Key]Rest{"s": {s.key("b"): rest}}
		s.decide()
		ep, _ := s.endpoint("b")
		rules := s.snap.Services[0].Rules(&ep)
		hasRule := slices.ContainsFunc(rules, func(r client.Rule) bool { return r.Rule == "rest" })
		if !ep.Served || ep.IsResting() != isResting || hasRule != isResting {
			t.Errorf("with %+v, the endpoint is %+v, and its rules are %+v", rest, ep, rules)
		}
	}
}
