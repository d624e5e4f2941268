package xds

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
)

// These are the ways in which a simulated client reacts to a push.
const (
	accepts = "accepts"
	rejects = "rejects"
	stalls  = "stalls" // The client sends no further request.
)

// clientBehavior describes a simulated client. Times are in milliseconds of virtual time.
type clientBehavior struct {
	ConnectAt, ReadDelay, ReplyDelay, Lifetime int
	PollInterval                               int // Zero for a stream.
	LongPoll                                   int // Maximum duration of a long poll.
	Answer                                     string
	Delta                                      bool
	ZoneOf                                     string // Address of an endpoint in the client's zone.
}

func drawBehavior(answers ...string) *rapid.Generator[clientBehavior] {
	return rapid.Custom(func(t *rapid.T) clientBehavior {
		return clientBehavior{
			ConnectAt:    rapid.IntRange(0, 500).Draw(t, "comes"),
			ReadDelay:    rapid.IntRange(0, 40).Draw(t, "reads"),
			ReplyDelay:   rapid.IntRange(0, 40).Draw(t, "replies"),
			Lifetime:     rapid.IntRange(500, 5_000).Draw(t, "leaves"),
			PollInterval: rapid.OneOf(rapid.Just(0), rapid.IntRange(100, 4_000)).Draw(t, "polls"),
			LongPoll:     rapid.SampledFrom([]int{0, 500, 5_000}).Draw(t, "holds"),
			Answer:       rapid.SampledFrom(answers).Draw(t, "answer"),
			Delta:        rapid.Bool().Draw(t, "delta"),
			ZoneOf:       rapid.SampledFrom([]string{"", hostA, hostB, hostC}).Draw(t, "in"),
		}
	})
}

// simulatedClient is a stream or a REST poller that runs in virtual time and checks what it receives. A stream calls
// the server as go-control-plane does, but has no connection.
type simulatedClient struct {
	clientBehavior
	server  *Server
	dropped map[string]time.Time // When each endpoint was last removed from the snapshot.
	fail    func(format string, args ...any)

	mu      sync.Mutex // Serializes the work of a real stream's goroutine.
	stream  *stream
	nonce   int
	gone    bool
	version string          // Last version that a poller accepted.
	healthy map[string]bool // Endpoints of the last assignment. False means leaving.
}

func (v *simulatedClient) connect() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.PollInterval > 0 {
		go v.poll()
		return
	}
	c, _ := v.server.ledger.Open(ledger.TransportEDS, "peer", time.Now())
	v.stream = v.server.newStream(c, assignment.TypeURL)
	v.stream.watcher.Zone = v.server.clientZone(v.locality())
	v.stream.subscribed.set([]string{"web"})
	v.ask(resources.WatchRequest{Add: []string{"web"}, MustRespond: true})
	time.AfterFunc(ms(v.Lifetime), v.leave)
}

func (v *simulatedClient) locality() *corev3.Locality {
	return &corev3.Locality{Region: zones[v.ZoneOf].Region, Zone: zones[v.ZoneOf].Zone}
}

func (v *simulatedClient) ask(ch resources.WatchRequest) {
	_, err := v.stream.watchEndpoints(ch, func() { time.AfterFunc(ms(v.ReadDelay), v.read) })
	if err != nil {
		v.fail("%v", err)
	}
}

// checkPush records a push. An endpoint that was healthy in the previous push may be missing only if it was dropped at
// least the given duration ago.
func (v *simulatedClient) checkPush(p resources.Push, after time.Duration) {
	now := make(map[string]bool)
	for _, h := range p.Assignments[0].Endpoints {
		now[h.Addr.String()] = !h.Leaving
	}
	for addr, healthy := range v.healthy {
		if _, there := now[addr]; healthy && !there && time.Since(v.dropped[addr]) < after {
			v.fail("%s disappeared %s after it was dropped, want it sent as unhealthy first", addr, time.Since(v.dropped[addr]))
		}
	}
	v.healthy = now
}

// read collects the pending push and schedules the reply.
func (v *simulatedClient) read() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.gone {
		return
	}
	v.checkPush(v.stream.collect(!v.Delta), resources.DefaultDepartureTimeout)
	v.nonce++
	v.stream.recordSent(fmt.Sprint(v.nonce), !v.Delta)
	if v.Answer != stalls {
		time.AfterFunc(ms(v.ReplyDelay), v.reply)
	}
}

func (v *simulatedClient) reply() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.gone {
		return
	}
	if v.Answer == accepts {
		sent, _ := v.stream.client.Acks.Ack(fmt.Sprint(v.nonce))
		v.stream.afterAck(sent)
	} else {
		v.stream.client.Acks.Nack(fmt.Sprint(v.nonce), "no", time.Now())
	}
	v.ask(resources.WatchRequest{DiscardsQueued: !v.Delta, Resend: v.stream.staged.resend})
	v.stream.staged = stagedRequest{}
}

// poll polls until the client leaves. A client that rejects updates keeps its first version.
func (v *simulatedClient) poll() {
	for begin := time.Now(); time.Since(begin) < ms(v.Lifetime); time.Sleep(ms(v.PollInterval)) {
		req := &discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: "envoy-1", Locality: v.locality()}, ResourceNames: []string{"web"}, VersionInfo: v.version}
		c, _ := v.server.ledger.Poll(restV3.identifyPoller(req, fmt.Sprintf("%p", v)), "peer", time.Now())
		p, _ := v.server.handlePoll(context.Background(), c, req, ms(v.LongPoll))
		if (v.Answer == rejects && v.version != "") || p.Version == v.version {
			continue
		}
		v.checkPush(p, departureRetention)
		v.version = p.Version
	}
}

func (v *simulatedClient) leave() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.gone = true
	v.stream.closedByClient.Store(true)
	v.server.removeStream(v.stream)
}

func ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }

// step is one snapshot and the time until the next.
type step struct {
	Hosts []string
	Pause int // In milliseconds.
}

func drawSteps() *rapid.Generator[[]step] {
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) step {
		hosts := rapid.SliceOfDistinct(rapid.SampledFrom([]string{hostA, hostB, hostC}), rapid.ID).Draw(t, "hosts")
		slices.Sort(hosts)
		return step{hosts, rapid.OneOf(rapid.IntRange(0, 50), rapid.IntRange(0, 1_500)).Draw(t, "pause")}
	}), 1, 12)
}

// runScenario publishes the steps to the clients, waits for the quiet period, and checks the final assignment.
func runScenario(t *testing.T, fail func(string, ...any), steps []step, clients []clientBehavior, quiet time.Duration) {
	synctest.Test(t, func(*testing.T) {
		s := New(Options{Near: zoneaware.Zone})
		s.Update(settled())
		dropped := make(map[string]time.Time)
		for _, h := range clients {
			v := &simulatedClient{clientBehavior: h, server: s, dropped: dropped, fail: fail}
			time.AfterFunc(ms(h.ConnectAt), v.connect)
		}
		var wanted []string
		for _, step := range steps {
			synctest.Wait() // The clients read dropped.
			for _, h := range wanted {
				if !slices.Contains(step.Hosts, h) {
					dropped[h] = time.Now()
				}
			}
			wanted = step.Hosts
			services := []registry.Service{zoned("web", wanted...)}
			if len(wanted) == 0 {
				services = nil
			}
			s.Update(settled(services...))
			time.Sleep(ms(step.Pause))
		}
		time.Sleep(quiet)
		synctest.Wait()
		if got, want := s.lines("web"), strings.Join(wanted, ", "); got != want {
			fail("%s after the last step, the assignment is %q, want %q", quiet, got, want)
		}
		time.Sleep(time.Minute)
	})
}

// Endpoints and clients join and leave at random. A client may lose an endpoint without first receiving it as unhealthy
// only after a second (streams) or a minute (pollers). In the end, the assignment must match the last snapshot.
func TestEndpointsAreSentAsUnhealthyBeforeRemovalUnderRandomChurn(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		steps := drawSteps().Draw(rt, "steps")
		clients := rapid.SliceOfN(drawBehavior(accepts, rejects, stalls), 0, 4).Draw(rt, "visitors")
		runScenario(t, rt.Errorf, steps, clients, resources.DefaultDepartureTimeout)
	})
}

// If every client sends ACKs, a removal does not wait for the timeout. It waits at most for two round trips: the push
// that was already in flight, and the last push.
func TestEndpointRemovalFinishesAsSoonAsAllClientsAcknowledge(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		steps := drawSteps().Draw(rt, "steps")
		clients := rapid.SliceOfN(drawBehavior(accepts), 0, 4).Draw(rt, "visitors")
		slowest := 0
		for i := range clients {
			clients[i].ConnectAt = 0
			slowest = max(slowest, clients[i].ReadDelay+clients[i].ReplyDelay)
		}
		runScenario(t, rt.Errorf, steps, clients, 2*ms(slowest)+ackDebounce)
	})
}
