package probe

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// testbed is a Prober in virtual time with the endpoints that it watches.
type testbed struct {
	t       *testing.T
	net     network
	p       *Prober
	targets []Target
	pinged  int
	answer  time.Duration  // an answer to a challenge takes
	probes  map[string]int // by outcome
	others  bool           // there are others that reach the endpoints that are dark here
	stop    func()

	gossipAddrs []netip.AddrPort // By endpoint. A test may remove the address from its target.
}

const (
	portOf   = 8080
	gossipOf = 7946
)

func target(i int) Target {
	addr := netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
	return Target{
		Key:  Key{ID: me, Addr: netip.AddrPortFrom(addr, portOf)},
		Kind: fleet.ProbeHTTP, Path: "/healthz", Gossip: netip.AddrPortFrom(addr, gossipOf),
	}
}

// newTestbed makes n endpoints that serve and gossip. None is watched yet. An interval
// of 0 is the default.
func newTestbed(t *testing.T, n int, interval time.Duration) *testbed {
	s := &testbed{t: t, probes: make(map[string]int)}
	count := func(outcome string, _ time.Duration) {
		s.net.mu.Lock()
		defer s.net.mu.Unlock()
		s.probes[outcome]++
	}
	s.p = New(Options{OnProbe: count, Interval: interval, Dial: s.net.dial, Stream: s.stream, Ping: s.ping, Challenge: s.challenge, ChallengeIndirectly: s.elsewhere})
	for i := range n {
		s.add(target(i))
	}
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	wg.Go(func() { s.p.Run(ctx) })
	s.stop = func() {
		cancel()
		wg.Wait()
		time.Sleep(time.Hour) // until no packet is on its way
		for addr, h := range s.net.hosts {
			if n := h.open(); n > 0 {
				t.Errorf("%d connections to %s were left open", n, addr)
			}
		}
	}
	return s
}

// add starts an endpoint that serves and gossips.
func (s *testbed) add(t Target) {
	i := len(s.targets)
	s.targets, s.gossipAddrs = append(s.targets, t), append(s.gossipAddrs, t.Gossip)
	s.port(i).set(func(h *host) { h.refusing, h.id = false, me.String() })
	s.gossip(i).set(func(h *host) { h.refusing = false })
}

func (s *testbed) port(i int) *host   { return s.net.host(s.targets[i].Addr.String()) }
func (s *testbed) gossip(i int) *host { return s.net.host(s.gossipAddrs[i].String()) }

// ping asks a gossip port that refuses, is dark or frozen in vain.
func (s *testbed) ping(ctx context.Context, t Target) bool {
	s.net.mu.Lock()
	s.pinged++
	s.net.mu.Unlock()
	if h := s.net.host(t.Gossip.String()).get(); !h.refusing && !h.dark && !h.frozen {
		return true
	}
	select {
	case <-ctx.Done():
	case <-time.After(250 * time.Millisecond):
	}
	return false
}

// challenge reaches a process wherever its gossip port is not dark, whatever a firewall
// refuses.
func (s *testbed) challenge(ctx context.Context, t Target) bool {
	s.net.mu.Lock()
	wait := s.answer
	s.net.mu.Unlock()
	if h := s.net.host(t.Gossip.String()).get(); h.refusing || h.walled || h.dark || h.frozen {
		wait = time.Hour
	}
	select {
	case <-ctx.Done():
	case <-time.After(min(wait, 250*time.Millisecond)):
	}
	return wait <= 250*time.Millisecond
}

// elsewhere finds a process that runs, unless it is dark for others, too.
func (s *testbed) elsewhere(ctx context.Context, t Target, _ EvidenceFunc) bool {
	h := s.net.host(t.Gossip.String()).get()
	s.net.mu.Lock()
	others := s.others
	s.net.mu.Unlock()
	if others && !h.refusing && !h.frozen {
		return true
	}
	select {
	case <-ctx.Done():
	case <-time.After(400 * time.Millisecond):
	}
	return false
}

// listOf returns copies of targets, as Watch wants them.
func listOf(targets []Target) (list []*Target) {
	for _, t := range targets {
		list = append(list, &t)
	}
	slices.SortFunc(list, CompareTargets)
	return list
}

// watch watches the targets and lets the first probes have an outcome.
func (s *testbed) watch(targets ...Target) {
	s.p.Watch(listOf(targets))
	synctest.Wait()
}

func (s *testbed) evidence(i int) Evidence { return s.p.Evidence(s.targets[i].Key) }

// pass lets virtual time pass.
func (s *testbed) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *testbed) want(i int, want Verdict) {
	s.t.Helper()
	if got := s.evidence(i).Verdict; got != want {
		s.t.Errorf("host %d is %q, want %q", i, got, want)
	}
}

// do plays one word of a script on endpoint i. A word may have an argument: word/arg.
func (s *testbed) do(i int, word string) {
	word, arg, _ := strings.Cut(word, "/")
	port, gossip := s.port(i), s.gossip(i)
	d, _ := time.ParseDuration(arg)
	n, _ := strconv.Atoi(arg)
	both := func(change func(*host)) { port.set(change); gossip.set(change) }
	switch word {
	case "die": // as by kill -9
		both(func(h *host) { h.refusing = true })
	case "start":
		both(func(h *host) { h.refusing = false })
	case "others":
		s.net.mu.Lock()
		s.others = arg == ""
		s.net.mu.Unlock()
	case "dropped": // over TCP, by a firewall
		both(func(h *host) { h.dropped = true })
	case "nosockets": // are left to knock at its gossip port
		gossip.set(func(h *host) { h.dialErr, h.dropped = syscall.EMFILE, false })
	case "sockets":
		gossip.set(func(h *host) { h.dialErr = nil })
	case "heal": // the firewall drops nothing any more
		both(func(h *host) { h.dropped = false })
	case "rejected": // by a firewall, over TCP
		both(func(h *host) { h.rejected = true })
	case "walled": // off by it, over UDP as well
		both(func(h *host) { h.rejected, h.walled = true, true })
	case "passed": // by it again
		both(func(h *host) { h.rejected = false })
	case "rejectport": // the same, and not its gossip port
		port.set(func(h *host) { h.rejected = true })
	case "rejectnew": // connections alone: those that stand bring what its host sends
		both(func(h *host) { h.icmp = true })
	case "rejectgossip": // by a firewall, over TCP, and not the endpoint's own port
		gossip.set(func(h *host) { h.rejected = true })
	case "dropgossip":
		gossip.set(func(h *host) { h.dropped = true })
	case "allow":
		gossip.set(func(h *host) { h.rejected, h.dropped = false, false })
	case "secret": // the kernel of its machine does not say what is unreachable
		gossip.set(func(h *host) { h.secret = true })
	case "answer":
		s.net.mu.Lock()
		s.answer = d
		s.net.mu.Unlock()
	case "syn":
		port.set(func(h *host) { h.syn = func() time.Duration { return d } })
	case "quit":
		port.set(func(h *host) { h.refusing = true })
	case "unquit":
		port.set(func(h *host) { h.refusing = false })
	case "accepts": // again, after it died
		both(func(h *host) { h.accepts = n })
	case "freeze": // as by SIGSTOP
		both(func(h *host) { h.frozen = true })
	case "hang":
		port.set(func(h *host) { h.frozen = true })
	case "thaw":
		both(func(h *host) { h.frozen = false })
	case "dark": // its network is gone
		both(func(h *host) { h.dark = true })
	case "deaf": // its gossip's is
		gossip.set(func(h *host) { h.dark = true })
	case "light":
		both(func(h *host) { h.dark = false })
	case "status":
		port.set(func(h *host) { h.status = n })
	case "id":
		port.set(func(h *host) { h.id = strings.ReplaceAll(arg, "me", me.String()) })
	case "raw":
		port.set(func(h *host) { h.raw = unescape(arg) })
	case "greet":
		port.set(func(h *host) { h.greeting = arg })
	case "close":
		port.set(func(h *host) { h.close = true })
	case "hangup":
		port.set(func(h *host) { h.hangUp = true })
	case "idle":
		port.set(func(h *host) { h.idle = d })
	case "crossing":
		port.set(func(h *host) { h.crossing = d })
	case "slow":
		port.set(func(h *host) { h.slow = d })
	case "nofiles":
		port.set(func(h *host) { h.dialErr = syscall.EMFILE; h.hangUpAll() })
	case "check":
		s.p.Check(s.targets[i].Key, false)
	case "ended": // its member's process, which its host says
		s.p.Check(s.targets[i].Key, true)
	case "leave": // its member's process dies
		gossip.set(func(h *host) { h.refusing = true })
	case "return":
		gossip.set(func(h *host) { h.refusing = false })
	case "halt": // its member's process is stopped
		gossip.set(func(h *host) { h.frozen = true })
	case "health": // that its member reports
		gossip.set(func(h *host) { h.status = n })
	case "noroute":
		port.set(func(h *host) { h.dialErr = syscall.EHOSTUNREACH; h.hangUpAll() })
	default:
		s.t.Fatalf("no word %q", word)
	}
}

func unescape(s string) string {
	return strings.NewReplacer("Id:_me", "Id: "+me.String(), "_", " ", `\r\n`, "\r\n").Replace(s)
}

// The processes of these tests.
var (
	me      = uuid.UUID{1}
	another = uuid.UUID{2}
)

// allEvidence returns the evidence about every watched endpoint.
func (p *Prober) allEvidence() map[Key]Evidence {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.evidence)
}
