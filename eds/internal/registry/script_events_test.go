package registry

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
)

var gossipEvents = map[string]func(*fleet.Member){
	"join":      func(m *fleet.Member) { m.Liveness, m.Endpoint.Health = fleet.Alive, fleet.Healthy },
	"behalf":    func(m *fleet.Member) { m.Probe.OnBehalf = true },
	"watched":   func(m *fleet.Member) { m.Registered = fleet.Registered{By: "agent", Watched: true} },
	"draining":  func(m *fleet.Member) { m.Endpoint.Health = fleet.Draining },
	"healthy":   func(m *fleet.Member) { m.Endpoint.Health = fleet.Healthy },
	"unhealthy": func(m *fleet.Member) { m.Endpoint.Health = fleet.Unhealthy },
	"stuck":     func(m *fleet.Member) { m.Endpoint.Health = fleet.Hanging },
	"left":      func(m *fleet.Member) { m.Liveness = fleet.Left },
	"lost":      func(m *fleet.Member) { m.Liveness = fleet.Dead },
	"patient":   func(m *fleet.Member) { m.Settings.Hold = "30s" },
	"h2":        func(m *fleet.Member) { m.Protocol = fleet.ProtocolH2 },
	"newer":     func(m *fleet.Member) { m.Endpoint.Tags = map[string]string{"version": "2"} },
}

var probeEvents = map[string]func(*probe.Evidence){
	"good":         func(e *probe.Evidence) { *e = probe.Evidence{Verdict: probe.Good, Verified: true} },
	"answer":       func(e *probe.Evidence) { e.Verdict, e.TimedOut = probe.Good, false },
	"alone":        func(e *probe.Evidence) { *e = probe.Evidence{Verdict: probe.Good, WrapperGone: true} },
	"late":         func(e *probe.Evidence) { e.TimedOut = true },
	"failing":      func(e *probe.Evidence) { e.Verdict, e.TimedOut = probe.Failing, false },
	"silent":       func(e *probe.Evidence) { e.Verdict, e.Unconfirmed = probe.Silent, false },
	"stalled":      func(e *probe.Evidence) { e.Verdict, e.TimedOut, e.PredatesRecovery = probe.Silent, true, true },
	"slowing":      func(e *probe.Evidence) { e.Verdict, e.TimedOut, e.BeginsToHang = probe.Silent, true, true },
	"vanished":     func(e *probe.Evidence) { e.Verdict, e.Unconfirmed, e.TimedOut = probe.Silent, true, true },
	"hanging":      func(e *probe.Evidence) { e.Verdict, e.TimedOut = probe.Hanging, false },
	"refused":      func(e *probe.Evidence) { e.Verdict, e.TimedOut = probe.Refused, false },
	"dead":         func(e *probe.Evidence) { e.Verdict, e.TimedOut = probe.Dead, false },
	"contradicted": func(e *probe.Evidence) { e.Verdict, e.TimedOut = probe.Contradicted, false },
	"replaced":     func(e *probe.Evidence) { e.Verdict, e.TimedOut = probe.Replaced, false },
	"unable":       func(e *probe.Evidence) { *e = probe.Evidence{NoStream: true} },
}

var zoneB = fleet.Locality{Zone: "b"}

// reports maps a script's verbs to the verdicts from clients' load reports.
var reports = map[string][]loadstats.Verdict{
	"fail":       {{Fails: true, Corroborated: true}},
	"suspicious": {{Fails: true}},
	"few":        {{Fails: true, Inconclusive: true}},
	"cut":        {{}, {Zone: zoneB, Fails: true, Corroborated: true}},
	"work":       {{}, {Zone: zoneB}},
	"idle":       {},
}

// setReports replaces the clients' verdicts about the named endpoints.
func (s *script) setReports(names []string, verdicts []loadstats.Verdict) {
	s.in.Reports = maps.Clone(s.in.Reports) // Decide keeps a reference to the map.
	if s.in.Reports == nil {
		s.in.Reports = make(map[string][]loadstats.Verdict)
	}
	for _, name := range names {
		m := s.members[name]
		if m == nil {
			continue
		}
		list := slices.DeleteFunc(slices.Clone(s.in.Reports[m.Service]), func(v loadstats.Verdict) bool { return v.Addr == addrOf(name) })
		for _, v := range verdicts {
			v.Addr = addrOf(name)
			list = append(list, v)
		}
		slices.SortStableFunc(list, func(a, b loadstats.Verdict) int { return a.Addr.Compare(b.Addr) })
		s.in.Reports[m.Service] = list
	}
}

func (s *script) event(words []string) {
	last := len(words) - 1
	verb := words[last]
	switch {
	case words[0] == "manual" || words[0] == "probe" || words[0] == "pin":
		s.setManualList(words[0], s.names(words[1:]))
	case states[words[0]] != nil:
		s.setOverrides(*states[words[0]], words[1:])
	case words[0] == "split":
		s.split(words[1])
	case words[0] == "warmup":
		s.warmup(words[1])
	case verb == "unpin":
		s.mode = ""
		clear(s.manual)
	case verb == "confirm":
		s.registry.Confirm("s")
		s.twin.Confirm("s")
	case verb == "woke":
		s.in.ResumedAt = s.in.Now
	case last > 0 && words[last-1] == "of":
		s.gossip(s.names(words[:last-1]), verb, gossipEvents["join"])
	case verb == "forgotten":
		for _, name := range s.names(words[:last]) {
			s.gone[name] = true
		}
	case gossipEvents[verb] != nil:
		s.gossip(s.names(words[:last]), "s", gossipEvents[verb])
	case verb == "untried":
		for _, name := range s.names(words[:last]) {
			delete(s.in.Evidence, s.key(name))
			s.in.ChangedEvidence[s.key(name)] = true
		}
	case reports[verb] != nil:
		s.setReports(s.names(words[:last]), reports[verb])
	case words[0] == "port":
		s.probes(s.names(words[1:last]), func(name string) probe.Key { return probe.Key{Addr: addrOf(name)} }, probeEvents[verb])
	case probeEvents[verb] != nil:
		s.probes(s.names(words[:last]), s.key, probeEvents[verb])
	default:
		s.t.Errorf("no such event: %q", words)
	}
}

func (s *script) setManualList(verb string, names []string) {
	s.mode = override.Merge
	if verb == "pin" {
		s.mode = override.Pin
		clear(s.manual)
	}
	for _, name := range names {
		s.manual[name] = override.Endpoint{Probe: verb == "probe", Addr: addrOf(name), Weight: 1, Health: fleet.Healthy}
	}
}

var states = map[string]*override.State{"drain": new(override.Drain), "exclude": new(override.Exclude), "force": new(override.Force), "release": new(override.State(""))}

// setOverrides sets overrides for single endpoints, or removes them if state is empty.
func (s *script) setOverrides(state override.State, words []string) {
	keyOf := func(name string) override.Key { return override.Key{Service: "s", Endpoint: idOf(name).String()} }
	switch words[0] {
	case "at":
		words, keyOf = words[1:], func(name string) override.Key { return override.Key{Service: "s", Endpoint: addrOf(name).String()} }
	case "everywhere":
		words, keyOf = words[1:], func(name string) override.Key {
			return override.Selection{override.AtAddress: addrOf(name).Addr().String()}.Key()
		}
	}
	for _, name := range s.names(words) {
		s.stamp++
		o := override.Override{Key: keyOf(name), Stamp: replica.Stamp{Wall: s.stamp}, State: state, Since: s.in.Now}
		if s.overrides[o.Key] = o; state == "" {
			delete(s.overrides, o.Key)
		}
	}
}

// split sends the given percentage of requests to version 2, and the rest to the other endpoints. "off" removes the
// split. "ramped", "finished" and "back" set a ramp that is at 100%, has finished or was rolled back.
func (s *script) split(percent string) {
	k := override.Key{Service: "s", Endpoint: override.SplitKey}
	if percent == "off" {
		delete(s.overrides, k)
		return
	}
	if step, isRamp := map[string]int{"ramped": 1, "finished": 1, "back": split.RolledBack}[percent]; isRamp {
		s.split("100")
		o := s.overrides[k]
		o.Split.Ramp = &split.Ramp{Steps: []split.Step{{Share: 5_000, For: time.Minute}, {Share: split.Whole}}}
		o.Step, o.Finished = step, percent == "finished"
		s.overrides[k] = o
		return
	}
	p, err := strconv.ParseFloat(percent, 64)
	share, ok := split.FromPercent(p)
	if err != nil || !ok {
		s.t.Errorf("%q is not a valid percentage", percent)
	}
	s.stamp++
	s.overrides[k] = override.Override{Key: k, Stamp: replica.Stamp{Wall: s.stamp}, Since: s.in.Now, Split: &split.Split{
		Tag: "version", Groups: []split.Group{{Value: "2", Share: share}, {Rest: true, Share: split.Whole - share}},
	}}
}

// warmup sets the service's warm-up time. "off" removes the setting.
func (s *script) warmup(d string) {
	k := override.Key{Service: "s", Endpoint: override.SettingsKey}
	if d == "off" {
		delete(s.overrides, k)
		return
	}
	warmup, err := time.ParseDuration(d)
	if err != nil {
		s.t.Errorf("%v", err)
	}
	s.stamp++
	s.overrides[k] = override.Override{Key: k, Stamp: replica.Stamp{Wall: s.stamp}, Since: s.in.Now, Warmup: warmup}
}

func (s *script) gossip(names []string, service string, change func(*fleet.Member)) {
	for _, name := range names {
		m := s.members[name]
		if m == nil {
			m = upstream(name[0], func(m *fleet.Member) {
				m.ID, m.Service, m.Started, m.Endpoint.Addr = idOf(name), service, s.in.Now, addrOf(name)
			})
			s.members[name] = m
		}
		delete(s.gone, name)
		change(m)
		m.Since = s.in.Now
	}
}

func (s *script) probes(names []string, keyOf func(string) probe.Key, change func(*probe.Evidence)) {
	for _, name := range names {
		e := s.in.Evidence[keyOf(name)]
		was := e.Verdict
		e.BeginsToHang, e.PredatesRecovery = false, false
		change(&e)
		e.Probed = !e.NoStream || e.Verdict != probe.Unknown
		e.Responded = e.Responded || e.Verdict == probe.Good || e.Verdict == probe.Failing
		if e.Verdict != was {
			e.Since = s.in.Now
		}
		s.in.Evidence[keyOf(name)] = e
		s.in.ChangedEvidence[keyOf(name)] = true
	}
}
