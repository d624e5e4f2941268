package draining

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const willWait = "requests will wait for up to"

// onlyCopy is a fleet whose service has one endpoint at a time, with the longest hold.
type onlyCopy struct {
	*harness.Fleet
	eds       *localfleet.Process
	flags     []string // For rollcall register.
	app       *httptest.Server
	registrar *localfleet.Process

	mu    sync.Mutex
	posts []string // The paths of the POST requests that have reached any copy.
}

// newOnlyCopy starts an EDS server and the first copy, but no Envoy.
func newOnlyCopy(t *testing.T, flags ...string) *onlyCopy {
	c := &onlyCopy{Fleet: harness.New(t), flags: flags}
	c.eds = c.AddEDS("--subset-keys", "version")
	c.start()
	return c
}

func (c *onlyCopy) addEnvoy(api envoy.API, args ...string) {
	c.AddDynamicEnvoy(api, args...)
	c.AwaitHealthyCount(c.Service, 1)
}

func (c *onlyCopy) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPost {
		c.mu.Lock()
		c.posts = append(c.posts, r.URL.Path)
		c.mu.Unlock()
	}
	_, err := io.Copy(io.Discard, r.Body)
	switch {
	case err != nil, r.URL.Path == "/drop":
		panic(http.ErrAbortHandler)
	case r.URL.Path == "/endless":
		<-r.Context().Done()
	}
}

func (c *onlyCopy) start() {
	if slices.Contains(c.flags, "https") {
		c.app = httptest.NewTLSServer(c)
	} else {
		c.app = httptest.NewServer(c)
	}
	c.T.Cleanup(c.app.Close)
	c.registrar = c.StartRollcall(c.T.TempDir(), append([]string{
		"register", "--service", c.Service, "--address", c.app.Listener.Addr().String(), "--health", "/", "--hold", "60s",
		"--join", c.Addresses.Gossip, "--fleet", c.Pool, "--drain-timeout", "1m",
	}, c.flags...)...)
	c.AwaitServedCount(c.Service, 1)
}

func (c *onlyCopy) stop() {
	must.NoError(c.T, c.registrar.Stop(harness.Context(c.T)))
	c.app.Close()
}

func (c *onlyCopy) url(path string) string { return "http://" + c.Addresses.Listener + path }

// post gives up before the hold ends, so a 503 shows that the request did not wait for that.
func (c *onlyCopy) post(path string) (assertStatus func(int)) {
	return c.StartPost(harness.ContextFor(c.T, 45*time.Second), c.url(path), "order")
}

func (c *onlyCopy) awaitPosts(want ...string) {
	c.T.Helper()
	c.Eventually(fmt.Sprint("the application has received ", want), func(context.Context) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if got := slices.Sorted(slices.Values(c.posts)); !slices.Equal(got, want) {
			return fmt.Errorf("it has received %v", got)
		}
		return nil
	})
}

// These promises rest on Envoy's behaviour, so they must be checked for every Envoy that holds requests.
func TestHeldPostRunsOnceAndOnlyIfItsCallerStillWaits(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			c := newOnlyCopy(t)
			tcp := localfleet.LoopbackAddr(harness.FreePort(t))
			c.addEnvoy(api, "--tcp", tcp+"="+c.Service)
			c.stop()

			order, dropped := c.post("/order"), c.post("/drop")
			upload := c.StartPost(harness.Context(t), c.url("/upload"), strings.Repeat("x", 20<<20))
			overTCP := c.StartPost(harness.Context(t), "http://"+tcp+"/tcp", "order")
			impatient, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			var abandoned []func(int)
			for _, size := range []int{0, 10, 60 << 10, 500 << 10, 1 << 20} { // They fill more and more of Envoy's buffers.
				abandoned = append(abandoned, c.StartPost(impatient, c.url(fmt.Sprint("/abandoned/", size)), strings.Repeat("x", size)))
			}
			c.AwaitHeld(4 + len(abandoned))
			c.AwaitWords(willWait, "status")
			c.AwaitWords(willWait, "hosts", c.Service)
			c.AwaitWords("requests will wait", "why", c.Service, c.app.Listener.Addr().String())
			giveUp()
			for _, assertStatus := range abandoned {
				assertStatus(0)
			}

			c.start()
			order(http.StatusOK)
			upload(http.StatusOK)
			overTCP(http.StatusOK)
			dropped(http.StatusServiceUnavailable)
			c.AwaitHeld(0)
			c.awaitPosts("/drop", "/order", "/tcp", "/upload")
		})
	}
}

func TestHeldRequestCountsAsOneSuccess(t *testing.T) {
	harness.Parallel(t)
	c := newOnlyCopy(t)
	c.addEnvoy(envoy.DeltaADS, "--server", c.Addresses.HTTP)
	c.stop()
	order := c.post("/order")
	c.AwaitHeld(1)
	c.start()
	order(http.StatusOK)
	c.AwaitReportedLoad(c.Service, func(s client.Service) bool {
		return s.Callers != nil && s.Callers.Requests == 1 && s.Callers.ServerErrors+s.Callers.Unanswered == 0
	})
}

// While the old copy finishes a request, Envoy has both it and the stand-in.
func TestRequestsWaitDuringASlowStopWhateverTheOtherSettings(t *testing.T) {
	harness.Parallel(t)
	for _, settings := range []string{"--lb-policy full_scan", "--lb-policy maglev", "--near zone --sticky --retry-on 503"} {
		t.Run(settings, func(t *testing.T) {
			harness.Parallel(t)
			c := newOnlyCopy(t, "--protocol", "https", "--zone", "a", "--tag", "version=1")
			c.Rollcall(append([]string{"set", c.Service}, strings.Fields(settings)...)...)
			c.addEnvoy(envoy.DeltaADS, "--zone", "a", "--tcp", localfleet.LoopbackAddr(harness.FreePort(t))+"="+c.Service)
			ctx, cancel := context.WithCancel(t.Context())
			defer c.StartPost(ctx, c.url("/endless"), "")(0)
			defer cancel()
			c.awaitPosts("/endless")
			must.NoError(t, c.registrar.Signal(syscall.SIGTERM))
			c.AwaitStandIn()
			var orders []func(int)
			for range 5 {
				orders = append(orders, c.post("/order"))
				c.AwaitHeld(len(orders))
			}
			c.start()
			for _, assertStatus := range orders {
				assertStatus(http.StatusOK)
			}
		})
	}
}

func TestReloadsAndWaitsWorkDuringAHold(t *testing.T) {
	harness.Parallel(t)
	c := newOnlyCopy(t)
	socket := filepath.Join(harness.SocketDir(t), "reload")
	c.addEnvoy(envoy.DeltaADS, "--reload-socket", socket)
	other := c.AddUnroutedUpstream()
	c.stop()
	before := c.post("/before")
	c.AwaitHeld(1)
	c.Rollcall("set", c.Service, "--lb-policy", "random", "--wait")
	c.Rollcall("drain", "other", localfleet.LoopbackAddr(other.Port), "--yes", "--wait")
	if code, out := harness.Rollcall(t, "envoy", "reload", "--reload-socket", socket); code != 0 {
		t.Errorf("the reload exits with %d: %s", code, out)
	}
	c.AwaitHeld(0) // The admin interface now belongs to the new Envoy.
	after := c.post("/after")
	c.AwaitHeld(1)
	c.start()
	before(http.StatusOK)
	after(http.StatusOK)
}

func TestRequestsFailWhenNoEndpointIsExpected(t *testing.T) {
	harness.Parallel(t)
	for name, loseEndpoint := range map[string]func(*onlyCopy){
		"after a drain": func(c *onlyCopy) {
			c.Rollcall("drain", c.Service, c.app.Listener.Addr().String(), "--yes", "--wait")
		},
		"when the hold expires": func(c *onlyCopy) {
			c.Rollcall("set", c.Service, "--hold", "2s", "--wait")
			began := time.Now()
			c.stop()
			c.post("/held")(http.StatusServiceUnavailable)
			if took := time.Since(began); took < 2*time.Second {
				c.T.Errorf("the request failed after only %v", took)
			}
		},
		"when it expires without an EDS server": func(c *onlyCopy) {
			c.Rollcall("set", c.Service, "--hold", "2s", "--wait")
			c.stop()
			for _, server := range c.WithTwin(c.eds) {
				server.Kill()
			}
			c.post("/held")(http.StatusServiceUnavailable)
		},
		"when an operator ends it": func(c *onlyCopy) {
			c.stop()
			held := c.post("/held")
			c.AwaitHeld(1)
			c.Rollcall("set", c.Service, "--hold", "off", "--wait")
			held(http.StatusServiceUnavailable)
		},
		"with HTTP/2": func(c *onlyCopy) {
			c.Rollcall("set", c.Service, "--protocol", "h2", "--wait")
			c.AwaitWords("requests for an h2 service cannot wait", "status")
			c.stop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			c := newOnlyCopy(t)
			c.addEnvoy(envoy.DeltaADS)
			loseEndpoint(c)
			c.post("/later")(http.StatusServiceUnavailable)
			c.AwaitHealthyCount(c.Service, 0)
		})
	}
}

func TestOldestEnvoyGetsNoHoldAndCommandsSaySo(t *testing.T) {
	harness.Parallel(t)
	harness.WithoutTwin(t, "rollcall hosts checks only whether the server's own Envoys can hold requests")
	c := newOnlyCopy(t)
	c.Options.Envoy = harness.FetchOldestEnvoy(t)
	c.addEnvoy(envoy.DeltaADS)
	c.AwaitWords("no connected Envoy can hold requests", "set", c.Service, "--hold", "60s")
	c.AwaitWords("no connected Envoy can hold requests", "status")
	c.stop()
	c.post("/order")(http.StatusServiceUnavailable)
	if out := c.AwaitWords("last endpoint", "hosts", c.Service); strings.Contains(out, willWait) {
		t.Errorf("rollcall hosts prints:\n%s", out)
	}
}
