package registry

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// script plays timed events against a Registry in virtual time. It calls Decide only after a line of events and at the
// times that Decide asked for, so a test fails if Decide forgets to ask.
//
// A line is `[TIME] EVENT and EVENT …` or `[TIME] want WHAT`. TIME defaults to the time of the previous line. Each
// letter is an endpoint with its own address, and `a2` is another process at the address of a. HOSTS is a list of
// endpoints, such as "abc", "a-c", "a b c" or "all".
//
//	HOSTS join | left | lost | forgotten            gossip adds them, sees them leave, declares them dead, or drops them
//	HOSTS draining | healthy | unhealthy | stuck    they report their own health (stuck means hanging)
//	HOSTS watched        an agent watches them
//	HOSTS behalf         a registrar or a wrapper registers them
//	HOSTS failing | silent | hanging | refused | dead | contradicted | replaced    probes reach that probe.Verdict
//	HOSTS good | answer  a probe passes, and good also verifies the member's ID
//	HOSTS alone          the port accepts connections, but the wrapper has exited
//	HOSTS late           one probe times out, which does not change the verdict
//	HOSTS slowing        they have just become silent, although their machine answers
//	HOSTS stalled        they are silent, from probes that began while they reported that they hang
//	HOSTS vanished       the machine stops answering, but timeouts have not confirmed that yet
//	HOSTS unable         they do not accept health streams
//	HOSTS untried        their probe results are deleted
//	port HOSTS good | dead | …   a probe result for a merged address
//	HOSTS fail | suspicious      several machines, or only one, report that all requests fail
//	HOSTS cut            only the requests from zone b fail
//	HOSTS work | idle    clients report successes, or nothing
//	HOSTS few            all requests fail, but too few for outlier detection
//	HOSTS patient | h2   they declare a hold of 30s, or HTTP/2
//	HOSTS of SERVICE     they join that service, instead of "s"
//	manual HOSTS, probe HOSTS, pin HOSTS, unpin    an operator merges, merges with probes, pins, or removes the list
//	drain | exclude | force | release [at] HOSTS    an override for the process, or at its address
//	drain | release everywhere HOSTS                an override for all services at its IP address
//	split PERCENT|off    the share of version 2, which "HOSTS newer" tags them with
//	warmup DURATION|off
//	confirm              an operator confirms that the held endpoints are down
//	woke                 the server resumes after a pause
//	keep HOSTS           every Snapshot must serve them, until the next keep
//	want served HOSTS    exactly these are served, across all services, or "none"
//	want held HOSTS, want guard on|off, want isolated on|off, want hold on|off
//	want HOST STATE, want HOST damped until TIME, want HOST unknown
//	want weight HOST N
//	want cut HOSTS       clients of zone b use exactly these as a last resort
//	want quiet           Decide does not ask to be called again
//	want changes HOST <= N   it was added or removed at most N times
type script struct {
	t         tester
	registry  *Registry
	twin      twin
	checks    []func(s *script) // They run after each Decide.
	in        Input
	due       time.Time
	snap      *Snapshot
	members   map[string]*fleet.Member
	lastInput map[string]*fleet.Member     // The copies of the members that Decide last received.
	gone      map[string]bool              // The members that gossip has forgotten.
	manual    map[string]override.Endpoint // The manual list, by endpoint name.
	mode      override.Mode
	overrides map[override.Key]override.Override // All overrides except the manual list.
	stamp     int64                              // The stamp of the latest override.
	keep      []string
	changes   map[string]int
	played    []string // The lines played so far.
}

// tester is what testing.T and rapid.T have in common.
type tester interface {
	Helper()
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
	Failed() bool
}

// play runs lines on a Registry with the default options, changed by opts.
func play(t *testing.T, lines string, opts ...func(*Options)) *script {
	t.Helper()
	o := defaults
	for _, f := range opts {
		f(&o)
	}
	s := newScript(t, o)
	s.decide()
	for line := range strings.Lines(lines) {
		if line, _, _ = strings.Cut(line, "#"); strings.TrimSpace(line) != "" {
			s.line(strings.Fields(line))
		}
		if t.Failed() {
			t.Fatalf("at %v, in line %q\nof %s", s.in.Now.Sub(epoch), strings.TrimSpace(line), s)
		}
	}
	return s
}

// fleetOfTen begins the scripts that need a service large enough for the guard.
const fleetOfTen = "a-j join\nall good\n"

var defaults = Options{Guard: DefaultGuard, GuardHold: DefaultGuardHold, ProbeRound: DefaultProbeRound}

func newScript(t tester, opts Options) *script {
	return &script{
		t: t, registry: New(opts), twin: twin{New(opts)}, members: make(map[string]*fleet.Member), lastInput: make(map[string]*fleet.Member), gone: make(map[string]bool),
		manual: make(map[string]override.Endpoint), overrides: make(map[override.Key]override.Override), changes: make(map[string]int),
		in: Input{Now: epoch, Settled: true, ChangedEvidence: make(map[probe.Key]bool), Evidence: make(map[probe.Key]probe.Evidence)},
	}
}

func (s *script) line(words []string) {
	s.played = append(s.played, strings.Join(words, " "))
	if d, err := time.ParseDuration(words[0]); err == nil {
		s.advance(epoch.Add(d))
		words = words[1:]
	}
	switch {
	case len(words) == 0:
	case words[0] == "want":
		s.want(words[1:])
	case words[0] == "keep":
		s.keep = s.names(words[1:])
	default:
		for i := slices.Index(words, "and"); i >= 0; i = slices.Index(words, "and") {
			s.event(words[:i])
			words = words[i+1:]
		}
		s.event(words)
		s.decide()
	}
}

// advance lets time pass, and decides when Decide asked for it.
func (s *script) advance(to time.Time) {
	if to.Before(s.in.Now) {
		s.t.Errorf("the script's time goes backwards")
	}
	for !s.due.IsZero() && !s.due.After(to) {
		s.in.Now = s.due
		s.decide()
	}
	s.in.Now = to
}

func (s *script) decide() {
	s.in.Members = nil
	for name, m := range s.members {
		if !s.gone[name] {
			// Like gossip, reuse the pointer of an unchanged member.
			if was := s.lastInput[name]; was == nil || !reflect.DeepEqual(was, m) {
				s.lastInput[name] = new(*m)
			}
			s.in.Members = append(s.in.Members, s.lastInput[name])
		}
	}
	if list := s.activeOverrides(); !reflect.DeepEqual(list, s.in.Overrides) { // Like the store, reuse an unchanged list.
		s.in.Overrides = list
	}
	before := s.snap
	s.snap, s.due = s.registry.Decide(s.in)
	s.twin.assertAgrees(s)
	if !s.due.IsZero() && !s.due.After(s.in.Now) {
		s.t.Errorf("the next call is due at %v, want a time after %v", s.due, s.in.Now)
	}
	served := s.served()
	for _, name := range s.keep {
		if !slices.Contains(served, name) {
			s.t.Errorf("%s was removed, want it to stay in service", name)
		}
	}
	if before != nil {
		s.countChanges(before)
	}
	for _, check := range s.checks {
		check(s)
	}
	s.in.ChangedEvidence = make(map[probe.Key]bool)
}

// activeOverrides returns the overrides, sorted as the store sorts them.
func (s *script) activeOverrides() []override.Override {
	var list []override.Override
	if s.mode != "" {
		o := override.Override{Service: "s", Mode: s.mode, Since: epoch}
		o.Endpoints = slices.SortedFunc(maps.Values(s.manual), func(a, b override.Endpoint) int { return a.Addr.Compare(b.Addr) })
		list = append(list, o)
	}
	list = slices.AppendSeq(list, maps.Values(s.overrides))
	slices.SortFunc(list, func(a, b override.Override) int { return a.Compare(b.Key) })
	return list
}

// countChanges counts the endpoints that were added or removed since the previous Snapshot.
func (s *script) countChanges(before *Snapshot) {
	was, now := servedNames(before), s.served()
	for _, name := range was {
		if !slices.Contains(now, name) {
			s.changes[name[:1]]++
		}
	}
	for _, name := range now {
		if !slices.Contains(was, name) {
			s.changes[name[:1]]++
		}
	}
}

func addrOf(name string) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, name[0]}), 80)
}

func idOf(name string) uuid.UUID { return uuid.UUID{0: name[0], 1: name[len(name)-1]} }

// key returns the probe key of the named member, or of a manual endpoint if there is no such member.
func (s *script) key(name string) probe.Key {
	if s.members[name] == nil {
		return probe.Key{Addr: addrOf(name)}
	}
	return probe.Key{ID: idOf(name), Addr: addrOf(name)}
}

// names expands a script's list of endpoints.
func (s *script) names(words []string) []string {
	var names []string
	for _, w := range words {
		switch {
		case w == "none":
		case w == "all":
			for name := range s.members {
				names = append(names, name)
			}
		case len(w) == 3 && w[1] == '-':
			for c := w[0]; c <= w[2]; c++ {
				names = append(names, string(c))
			}
		case len(w) == 2 && w[1] >= '0' && w[1] <= '9':
			names = append(names, w)
		default:
			names = append(names, strings.Split(w, "")...)
		}
	}
	slices.Sort(names)
	return names
}

func (s *script) served() []string { return servedNames(s.snap) }

func servedNames(snap *Snapshot) []string {
	return endpointNames(snap, func(h *Endpoint) bool { return h.Served })
}

// endpointNames returns the sorted script names of the matching endpoints.
func endpointNames(snap *Snapshot, which func(*Endpoint) bool) []string {
	names := []string{}
	for _, svc := range snap.Services {
		for _, h := range svc.Endpoints {
			if which(h) {
				names = append(names, nameOf(h))
			}
		}
	}
	slices.Sort(names)
	return names
}

func nameOf(h *Endpoint) string {
	name := string(rune(h.Addr.Addr().As4()[3]))
	if id := h.ID; id[1] != id[0] {
		name += string(rune(id[1]))
	}
	return name
}

func (s *script) endpoint(name string) (Endpoint, bool) {
	for _, svc := range s.snap.Services {
		for _, h := range svc.Endpoints {
			if nameOf(h) == name {
				return *h, true
			}
		}
	}
	return Endpoint{}, false
}

func (s *script) want(words []string) {
	equal := func(what string, got, want any) {
		if fmt.Sprint(got) != fmt.Sprint(want) {
			s.t.Errorf("%s is %v, want %v", what, got, want)
		}
	}
	svc, _ := s.snap.Find("s")
	switch words[0] {
	case "served":
		equal("served", s.served(), append([]string{}, s.names(words[1:])...))
	case "held":
		equal("held", endpointNames(s.snap, func(h *Endpoint) bool { return h.Held }), append([]string{}, s.names(words[1:])...))
	case "guard":
		equal("guard", svc.Guard != nil, words[1] == "on")
	case "hold":
		equal("hold", svc.RequestHold.IsActive(), words[1] == "on")
	case "isolated":
		equal("isolated", s.snap.Knowledge.IsIsolated(), words[1] == "on")
	case "weight":
		h, _ := s.endpoint(words[1])
		equal("weight of "+words[1], h.Weight, words[2])
	case "warmth":
		h, _ := s.endpoint(words[1])
		equal("warmth of "+words[1]+" in tenths", h.Warmth, words[2])
	case "cut":
		cut := []string{}
		for _, d := range svc.Outliers {
			if d.Ejected && d.Zone == zoneB {
				cut = append(cut, string(rune(d.Addr.Addr().As4()[3])))
			}
		}
		equal("cut off from zone b", cut, append([]string{}, s.names(words[1:])...))
	case "quiet":
		equal("due", s.due, time.Time{})
	case "changes":
		var most int
		if _, err := fmt.Sscanf(words[3], "%d", &most); err != nil || s.changes[words[1]] > most {
			s.t.Errorf("%s was added or removed %d times, want at most %s (%v)", words[1], s.changes[words[1]], words[3], err)
		}
	default:
		h, known := s.endpoint(words[0])
		switch {
		case words[1] == "unknown":
			equal("known", known, false)
			return
		case len(words) == 4:
			d, err := time.ParseDuration(words[3])
			if err != nil || !h.Until.Equal(epoch.Add(d)) {
				s.t.Errorf("until %v, want %s (%v)", h.Until.Sub(epoch), words[3], err)
			}
		}
		equal("state of "+words[0], h.State, words[1])
	}
}

// String returns the lines played so far and the resulting Snapshot.
func (s *script) String() string {
	var b strings.Builder
	for _, line := range s.played {
		fmt.Fprintln(&b, line)
	}
	for _, svc := range s.snap.Services {
		fmt.Fprintf(&b, "%s, guard %+v:\n", svc.Name, svc.Guard)
		for _, h := range svc.Endpoints {
			fmt.Fprintf(&b, "  %s %s served %v held %v\n", nameOf(h), h.State, h.Served, h.Held)
		}
	}
	return fmt.Sprintf("%sisolated %v, due in %v", &b, s.snap.Knowledge.IsIsolated(), s.due.Sub(s.in.Now))
}
