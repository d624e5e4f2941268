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
	t              *testing.T
	net            network
	p              *Prober
	targets        []Target
	pingCount      int
	challengeDelay time.Duration  // How long a process takes to answer a challenge.
	probes         map[string]int // The number of probes by outcome.
	othersReach    bool           // Other members can reach the endpoints that this server cannot.
	stop           func()

	gossipAddrs []netip.AddrPort // By endpoint. A test may remove the address from its target.
}

const (
	servingPort = 8080
	gossipPort  = 7946
)

func target(i int) Target {
	addr := netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
	return Target{
		ID: ownID, Addr: netip.AddrPortFrom(addr, servingPort),
		Kind: fleet.ProbeHTTP, Path: "/healthz", Gossip: netip.AddrPortFrom(addr, gossipPort),
	}
}

// newTestbed starts n endpoints that serve and gossip. None is watched yet. An interval of 0 selects the default.
func newTestbed(t *testing.T, n int, interval time.Duration) *testbed {
	s := &testbed{t: t, probes: make(map[string]int)}
	count := func(outcome string, _ time.Duration) {
		s.net.mu.Lock()
		defer s.net.mu.Unlock()
		s.probes[outcome]++
	}
	s.p = New(Options{OnProbe: count, Interval: interval, Dial: s.net.dial, Stream: s.stream, Ping: s.ping, Challenge: s.challenge, ChallengeIndirectly: s.challengeIndirectly})
	for i := range n {
		s.add(target(i))
	}
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	wg.Go(func() { s.p.Run(ctx) })
	s.stop = func() {
		cancel()
		wg.Wait()
		time.Sleep(time.Hour) // This lets all packets in flight arrive.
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
	s.port(i).set(func(h *host) { h.refusing, h.id = false, ownID.String() })
	s.gossip(i).set(func(h *host) { h.refusing = false })
}

func (s *testbed) port(i int) *host   { return s.net.host(s.targets[i].Addr.String()) }
func (s *testbed) gossip(i int) *host { return s.net.host(s.gossipAddrs[i].String()) }

// ping succeeds unless the gossip port is closed, partitioned or frozen.
func (s *testbed) ping(ctx context.Context, t Target) bool {
	s.net.mu.Lock()
	s.pingCount++
	s.net.mu.Unlock()
	if h := s.net.host(t.Gossip.String()).get(); !h.refusing && !h.partitioned && !h.frozen {
		return true
	}
	select {
	case <-ctx.Done():
	case <-time.After(250 * time.Millisecond):
	}
	return false
}

// challenge succeeds if the process is running and answers over UDP in time, even if a firewall blocks TCP.
func (s *testbed) challenge(ctx context.Context, t Target) bool {
	s.net.mu.Lock()
	wait := s.challengeDelay
	s.net.mu.Unlock()
	if h := s.net.host(t.Gossip.String()).get(); h.refusing || h.udpRejected || h.partitioned || h.frozen {
		wait = time.Hour
	}
	select {
	case <-ctx.Done():
	case <-time.After(min(wait, 250*time.Millisecond)):
	}
	return wait <= 250*time.Millisecond
}

// challengeIndirectly succeeds if the process is running and other members can reach it.
func (s *testbed) challengeIndirectly(ctx context.Context, t Target, _ EvidenceFunc) bool {
	h := s.net.host(t.Gossip.String()).get()
	s.net.mu.Lock()
	othersReach := s.othersReach
	s.net.mu.Unlock()
	if othersReach && !h.refusing && !h.frozen {
		return true
	}
	select {
	case <-ctx.Done():
	case <-time.After(400 * time.Millisecond):
	}
	return false
}

// sortedTargets returns copies of targets in the order that Watch requires.
func sortedTargets(targets []Target) (list []*Target) {
	for _, t := range targets {
		list = append(list, &t)
	}
	slices.SortFunc(list, CompareTargets)
	return list
}

// watch watches the targets, and waits for the probes that complete without delay.
func (s *testbed) watch(targets ...Target) {
	s.p.Watch(sortedTargets(targets))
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
		s.t.Errorf("endpoint %d is %q, want %q", i, got, want)
	}
}

// do applies one action of a script to endpoint i. An action may have an argument, as in "status/503".
func (s *testbed) do(i int, action string) {
	action, arg, _ := strings.Cut(action, "/")
	port, gossip := s.port(i), s.gossip(i)
	d, _ := time.ParseDuration(arg)
	n, _ := strconv.Atoi(arg)
	both := func(change func(*host)) { port.set(change); gossip.set(change) }
	switch action {
	case "die": // The process is killed, as by SIGKILL.
		both(func(h *host) { h.refusing = true })
	case "start":
		both(func(h *host) { h.refusing = false })
	case "others": // Other members can reach the endpoints. "others/no" reverses that.
		s.net.mu.Lock()
		s.othersReach = arg == ""
		s.net.mu.Unlock()
	case "dropped": // A firewall drops TCP packets to both ports.
		both(func(h *host) { h.dropped = true })
	case "nosockets": // The prober has no socket left for dialing the gossip port.
		gossip.set(func(h *host) { h.dialErr, h.dropped = syscall.EMFILE, false })
	case "sockets":
		gossip.set(func(h *host) { h.dialErr = nil })
	case "heal": // The firewall stops dropping packets.
		both(func(h *host) { h.dropped = false })
	case "rejected": // A firewall rejects TCP on both ports.
		both(func(h *host) { h.rejected = true })
	case "walled": // A firewall rejects both TCP and UDP.
		both(func(h *host) { h.rejected, h.udpRejected = true, true })
	case "passed": // The firewall stops rejecting TCP.
		both(func(h *host) { h.rejected = false })
	case "rejectport": // A firewall rejects TCP only on the serving port.
		port.set(func(h *host) { h.rejected = true })
	case "rejectnew": // A firewall rejects with ICMP. Established connections still deliver what the host sends.
		both(func(h *host) { h.icmp = true })
	case "rejectgossip": // A firewall rejects TCP only on the gossip port.
		gossip.set(func(h *host) { h.rejected = true })
	case "dropgossip":
		gossip.set(func(h *host) { h.dropped = true })
	case "allow":
		gossip.set(func(h *host) { h.rejected, h.dropped = false, false })
	case "secret": // The kernel sends no ICMP message for a closed UDP port.
		gossip.set(func(h *host) { h.noICMP = true })
	case "answer": // Answers to challenges take this long.
		s.net.mu.Lock()
		s.challengeDelay = d
		s.net.mu.Unlock()
	case "syn":
		port.set(func(h *host) { h.synDelay = func() time.Duration { return d } })
	case "quit": // Only the serving port closes.
		port.set(func(h *host) { h.refusing = true })
	case "unquit":
		port.set(func(h *host) { h.refusing = false })
	case "accepts": // Each port accepts and closes n more connections, even if the process has died.
		both(func(h *host) { h.accepts = n })
	case "freeze": // The process is stopped, as by SIGSTOP.
		both(func(h *host) { h.frozen = true })
	case "hang":
		port.set(func(h *host) { h.frozen = true })
	case "thaw":
		both(func(h *host) { h.frozen = false })
	case "dark": // The endpoint becomes unreachable.
		both(func(h *host) { h.partitioned = true })
	case "deaf": // Only the gossip port becomes unreachable.
		gossip.set(func(h *host) { h.partitioned = true })
	case "light": // The endpoint becomes reachable again.
		both(func(h *host) { h.partitioned = false })
	case "status":
		port.set(func(h *host) { h.status = n })
	case "id":
		port.set(func(h *host) { h.id = strings.ReplaceAll(arg, "me", ownID.String()) })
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
	case "check": // The stream to the member breaks.
		s.p.Check(s.targets[i].Key, false)
	case "ended": // The member's host closes the stream cleanly, as it does when the process exits.
		s.p.Check(s.targets[i].Key, true)
	case "leave": // The member's process dies, but the application keeps running.
		gossip.set(func(h *host) { h.refusing = true })
	case "return":
		gossip.set(func(h *host) { h.refusing = false })
	case "halt": // The member's process is stopped.
		gossip.set(func(h *host) { h.frozen = true })
	case "health": // The member reports this health status.
		gossip.set(func(h *host) { h.status = n })
	case "noroute":
		port.set(func(h *host) { h.dialErr = syscall.EHOSTUNREACH; h.hangUpAll() })
	default:
		s.t.Fatalf("unknown action %q", action)
	}
}

func unescape(s string) string {
	return strings.NewReplacer("Id:_me", "Id: "+ownID.String(), "_", " ", `\r\n`, "\r\n").Replace(s)
}

// The IDs of the watched process, and of a different process at the same address.
var (
	ownID   = uuid.UUID{1}
	otherID = uuid.UUID{2}
)

// allEvidence returns the evidence about every watched endpoint.
func (p *Prober) allEvidence() map[Key]Evidence {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.evidence)
}
