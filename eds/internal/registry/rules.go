package registry

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// Rules explains to an operator why an endpoint of the service is in its state, and why it is or is not served. It
// lists each step of the decision with its result, in the order in which the steps applied, so a later rule overrules
// an earlier rule. Steps that had no bearing on the endpoint are omitted.
func (s Service) Rules(ep *Endpoint) (rules []client.Rule) {
	add := func(rule, result string) { rules = append(rules, client.Rule{Rule: rule, Result: result}) }
	switch ep.State {
	case StateDamped:
		add("evidence", "it answers again")
		add("damping", ep.describeState())
	case StateLying:
		add("evidence", "it answers")
		add("requests", ep.describeState())
	default:
		add("evidence", ep.describeState())
	}
	if ep.IsResting() {
		add("rest", ep.Rest.Describe()+": Envoys use it only for its sticky sessions, or as a last resort, "+
			"until a trial within three minutes; its log may show what is wrong")
	} else if ep.Rest.IsOnTrial {
		add("requests", "it is on trial after a rest: one successful request clears it")
	}
	if ep.Held {
		add("guard", "kept in service: there is no proof that its process has exited")
	}
	switch owns := s.ownsAddress(ep); {
	case !owns:
		add("address", "another process has its address")
	case len(s.EndpointsAt(ep.Addr)) > 1:
		add("address", "it takes precedence over the other processes at its address")
	}
	if s.List != nil {
		add("list", s.describeListEffect(ep))
	}
	if s.Split != nil {
		add("split", s.describeShare(ep))
	}
	if o := ep.Override; o != nil {
		state := string(o.State)
		if state == "" {
			state = "changed"
		}
		add("override", state+attribution(o))
	}
	if ignored := s.DescribeIgnoredForce(ep); ignored != "" {
		rule := "address"
		if ep.HasLostPort {
			rule = "container"
		}
		add(rule, ignored)
	}
	if ep.Warmth > 0 && ep.basis != basisOnTrial {
		add("warmup", fmt.Sprintf("it is new: it gets %d %% of its weight during warm-up, as set%s",
			100*int(ep.Warmth)/fullWarmth, attribution(s.Settings)))
	}
	for _, outlier := range s.Outliers {
		if outlier.Addr == ep.Addr && outlier.Zone != (fleet.Locality{}) {
			add("near", "all requests from zone "+sanitize.Clean(zoneaware.NameOf(outlier.Zone))+
				" to it fail, but those from other zones succeed"+
				map[bool]string{true: ": clients in that zone only use it as a last resort"}[outlier.Ejected])
		}
	}
	return rules
}

// describeListEffect describes how the service's manual list, in which an operator pinned or added endpoints, affects
// an endpoint. The service must have such a list.
func (s Service) describeListEffect(ep *Endpoint) string {
	switch {
	case ep.Source == Manual:
		return "it is in the " + string(s.Mode) + " list that was set" + attribution(s.List)
	case s.Mode == "pin":
		return "it is not in the pin list that was set" + attribution(s.List)
	default:
		return "it is kept in addition to the " + string(s.Mode) + " list that was set" + attribution(s.List)
	}
}
