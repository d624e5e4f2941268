package containers

import (
	"math/rand/v2"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseStoppedContainersLoseFewRequests(t *testing.T) {
	harness.Alone(t)
	assertStopsLoseFewRequests(t, 1)
}

// assertStopsLoseFewRequests stops one of two containers in five ways, each twice per round. Both containers get 100
// requests a second through an Envoy without retries, and their application exits at once on SIGTERM.
func assertStopsLoseFewRequests(t *testing.T, rounds int) {
	s := newShops(t, "--no-retries")
	stays := s.machines[1].Run(engines.RunCommand)
	s.awaitContainers(stays)
	stalls := harness.StartStallMeter(t)
	var atOnce, later []time.Duration // From when an application listens until its first request.
	for _, tt := range []struct {
		way, lines string
		most       int // The limit on lost requests.
	}{
		{"podman stop", "docker stop $c", 30},
		{"podman kill", "docker kill $c", 30},
		{"podman rm -f", "docker rm -f $c", 30},
		{"kill -9 of its program", killLines, 20},
		{"rollcall stop", "rollcall stop $c", 0},
	} {
		var lost []int
		var until []time.Duration
		for range rounds {
			for starts, listened := range map[string]*[]time.Duration{"0s": &atOnce, "500ms": &later} {
				load := localfleet.StartLoad(harness.Context(t), s.client, 200)
				c := s.machines[0].Run(engines.RunCommand + " " + starts)
				s.awaitContainers(stays, c)
				awaitDistinctUpstreams(t, 2, load)
				began := runOnContainer(c, tt.lines)
				s.awaitContainers(stays)
				// The load continues for a while, because a failure can follow its cause late.
				time.Sleep(300 * time.Millisecond)
				answers := load.Stop()
				failed := answers.Failed()
				if lost = append(lost, len(failed)); len(failed) > tt.most {
					t.Errorf("%s loses %d requests, want %d at most: %v", tt.way, len(failed), tt.most, failed[0].Failure())
				}
				if len(failed) > 0 {
					until = append(until, stalls.Elapsed(began, failed[len(failed)-1].Sent))
				}
				*listened = append(*listened, stalls.Elapsed(firstAnswer(t, answers)))
			}
		}
		t.Logf("%s loses %v requests", tt.way, lost)
		if tt.lines == killLines && len(until) > 0 {
			harness.AssertMaxDuration(t, "kill -9 → last failed request", 10*50*time.Millisecond, until)
		}
	}
	harness.AssertMaxDuration(t, "program listens → first 200, where Podman says late that it has started", 10*300*time.Millisecond, atOnce)
	harness.AssertMaxDuration(t, "program listens → first 200, where it takes a while to start", 10*300*time.Millisecond, later)
}

// firstAnswer returns when the application that started last began to listen, and when its first response arrived.
func firstAnswer(t *testing.T, answers localfleet.Answers) (listening, received time.Time) {
	t.Helper()
	last := int64(0)
	for _, a := range answers {
		if a.Status != http.StatusOK {
			continue
		}
		if since := must.Get(strconv.ParseInt(a.Header.Get("X-Listens-Since"), 10, 64))(t); since > last {
			last, received = since, a.Received
		}
	}
	return time.Unix(0, last), received
}

func TestReleaseContainersAreReplacedWithoutAFailedRequest(t *testing.T) {
	harness.Parallel(t)
	s := newShops(t, "")
	m := s.machines[0]
	older, newer := m.Run(engines.RunCommand), m.Run(engines.RunCommand)
	s.awaitContainers(older, newer)
	loads := scenarios.Loads{localfleet.StartLoad(harness.ContextFor(t, 5*harness.Timeout), s.client, 200)}
	for range 10 {
		newest := m.Run(engines.RunCommand)
		s.awaitContainers(older, newer, newest)
		runOnContainer(older, "docker stop $c")
		older, newer = newer, newest
	}
	harness.AssertNoneLost(t, loads)
}

func TestLongMachineThatIsCutOffIsOutOfServiceSoon(t *testing.T) {
	harness.Parallel(t)
	assertCutOffMachineIsRemoved(t, 3)
}

// assertCutOffMachineIsRemoved drops all of a machine's packets, so that no refused connection reveals the failure.
func assertCutOffMachineIsRemoved(t *testing.T, rounds int) {
	s := newShops(t, "")
	stays := s.machines[1].Run(engines.RunCommand)
	var took []time.Duration
	for range rounds {
		gone := s.machines[0].Run(engines.RunCommand) // Flap damping would delay the previous container.
		s.awaitContainers(gone, stays)
		// Each cut happens at a random point between two heartbeats.
		time.Sleep(time.Duration(rand.N(1000)) * time.Millisecond)
		began := time.Now()
		must.NoError(t, s.Network.Cut(t.Context(), s.Index[gone.Host], true))
		s.awaitContainers(stays)
		took = append(took, time.Since(began))
		must.NoError(t, s.Network.Cut(t.Context(), s.Index[gone.Host], false))
		runOnContainer(gone, "docker rm -f $c >/dev/null")
	}
	harness.AssertMaxDuration(t, "a machine is cut off → no Envoy has its container", 10*1500*time.Millisecond, took)
}

// The machines share this machine's CPUs, so a busy one slows down the others too.
func TestReleaseMachineInTroubleStaysInService(t *testing.T) {
	harness.Alone(t)
	s := newShops(t, "")
	m := s.machines[0]
	s.awaitContainers(m.Run(engines.RunCommand), s.machines[1].Run(engines.RunCommand))
	time.Sleep(10 * time.Second) // Start-up activity must die down before the measurement begins.
	before := must.Get(s.admin.MembershipChanges(t.Context(), localfleet.Backend))(t)
	var others []int
	for host, i := range s.Index {
		if host != m.Host {
			others = append(others, i)
		}
	}
	for what, trouble := range map[string]func(){
		"all its processors are busy": func() { m.Sh("for i in 1 2 3 4; do timeout 10 sh -c \"while :; do :; done\" & done; wait") },
		"it loses 1 % of its packets": func() {
			must.NoError(t, s.Network.SetPacketLoss(t.Context(), s.Index[m.Host], 1))
			time.Sleep(30 * time.Second) // This is how long the packet loss lasts.
			must.NoError(t, s.Network.SetPacketLoss(t.Context(), s.Index[m.Host], 0))
		},
		"it pauses for 500 ms": func() {
			for range 10 {
				must.NoError(t, s.Network.Partition(t.Context(), s.Index[m.Host], others...))
				time.Sleep(500 * time.Millisecond) // This is how long the partition lasts.
				must.NoError(t, s.Network.Partition(t.Context(), s.Index[m.Host]))
				// The partitions are spaced irregularly.
				time.Sleep(time.Duration(1000+rand.N(1000)) * time.Millisecond)
			}
		},
	} {
		trouble()
		time.Sleep(3 * time.Second) // The endpoints must not change after the trouble either.
		after := must.Get(s.admin.MembershipChanges(t.Context(), localfleet.Backend))(t)
		if after != before {
			t.Errorf("%s: the endpoints of envoy changed %d times", what, after-before)
		}
		before = after
	}
}

// awaitDistinctUpstreams waits until n different upstreams have answered requests of the load.
func awaitDistinctUpstreams(t *testing.T, n int, load *localfleet.Load) {
	t.Helper()
	seen := make(map[string]bool)
	_, err := load.First(harness.Context(t), func(a localfleet.Answer) bool {
		if a.Failure() == nil {
			seen[a.ID()] = true
		}
		return len(seen) == n
	})
	if err != nil {
		t.Fatalf("%d upstreams answered, want %d: %v", len(seen), n, err)
	}
}
