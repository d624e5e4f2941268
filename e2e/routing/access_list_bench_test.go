//go:build standalone

package routing

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

const (
	benchRounds       = 151
	benchCallers      = 8
	requestsPerCaller = 25
)

// benchedService is one side of the comparison, with its results in each round.
type benchedService struct {
	name, authorization string
	cpu, elapsed        []float64 // Per request, in microseconds. cpu is Envoy's.
}

// This is the benchmark of `make bench BENCH=logins`. One Envoy serves an open service and protected ones, which share an
// application. The services take short turns in a rotating order, and each is compared with the open one of the same round, so
// a change in the machine's speed affects both sides. A second open service shows the noise.
func TestBenchAccessLists(t *testing.T) {
	harness.Alone(t)
	for _, scheme := range []string{"https", "http"} {
		t.Run(scheme, func(t *testing.T) { benchAccessLists(t, scheme) })
	}
}

func benchAccessLists(t *testing.T, scheme string) {
	s := newSiteCaller(harness.New(t))
	s.AddEDS()
	var flags []string
	if scheme == "https" {
		flags = []string{"--tls-dir", s.LiveDir()}
	}
	envoyPID := harness.ChildOf(t, s.AddDynamicEnvoy(envoy.DeltaADS, flags...).PID())
	for !isEnvoy(envoyPID) {
		envoyPID = harness.ChildOf(t, envoyPID)
	}
	s.client.Transport.(*http.Transport).MaxIdleConnsPerHost = benchCallers
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") }))
	t.Cleanup(app.Close)

	var services []*benchedService
	add := func(name, user string, login ...string) {
		s.Request(http.StatusCreated, http.MethodPost, "/edsservice/"+name, harness.WeightedHosts(map[string]int{app.Listener.Addr().String(): 1}))
		service := &benchedService{name: name}
		if len(login) > 0 {
			if passwords := s.SetLogin(name, login...); user != "" {
				service.authorization = harness.BasicAuth(user, passwords[user])
			}
		}
		s.Rollcall("route", "set", name+".example.org", name, "--wait")
		services = append(services, service)
	}
	add("open", "")
	add("open-again", "")
	add("one-user", "ann", "--users", "ann")
	add("one-network", "", "--allow", "127.0.0.1")
	add("largest-by-password", "user99", largestLists(office)...)
	add("largest-by-address", "", largestLists("127.0.0.1")...)
	s.awaitStatus(scheme+"://one-user.example.org/", http.StatusUnauthorized)

	for round := range benchRounds + 1 {
		for i := range services {
			service := services[(round+i)%len(services)]
			cpuBefore, start := cpuTime(t, envoyPID), time.Now()
			s.loadService(scheme, service)
			if round > 0 { // The first round opens the connections.
				const requests = benchCallers * requestsPerCaller
				service.elapsed = append(service.elapsed, float64(time.Since(start).Microseconds())/requests)
				service.cpu = append(service.cpu, float64((cpuTime(t, envoyPID)-cpuBefore).Microseconds())/requests)
			}
		}
	}
	open := services[0]
	for _, service := range services {
		t.Logf("%-20s %6.0f requests/s (%+5.1f%%)   Envoy's CPU time %5.1f µs a request (%+5.1f%%)", service.name,
			1e6/median(service.elapsed), medianExcess(open.elapsed, service.elapsed), median(service.cpu), medianExcess(service.cpu, open.cpu))
	}
}

// loadService sends one turn's requests, which must all succeed.
func (s *site) loadService(scheme string, service *benchedService) {
	var headers []string
	if service.authorization != "" {
		headers = []string{"Authorization", service.authorization}
	}
	var callers sync.WaitGroup
	for range benchCallers {
		callers.Go(func() {
			for range requestsPerCaller {
				got, err := harness.ReadResponse(s.send(s.T.Context(), http.MethodGet, scheme+"://"+service.name+".example.org/", headers...))
				if err != nil || got.Text != "ok" {
					s.T.Errorf("%s responds with %q: %v", service.name, got.Text, err)
					return
				}
			}
		})
	}
	callers.Wait()
}

func isEnvoy(pid int) bool {
	program, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	return filepath.Base(program) == "envoy"
}

// cpuTime returns how long the threads of a process have run.
func cpuTime(t *testing.T, pid int) (total time.Duration) {
	for _, path := range must.Get(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid)))(t) {
		var running time.Duration
		must.Get(fmt.Sscan(string(must.Get(os.ReadFile(path))(t)), &running))(t)
		total += running
	}
	return total
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// medianExcess returns by how many percent a exceeds b in the median round.
func medianExcess(a, b []float64) float64 {
	percents := make([]float64, len(a))
	for i := range a {
		percents[i] = 100 * (a[i]/b[i] - 1)
	}
	return median(percents)
}
