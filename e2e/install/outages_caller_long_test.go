package install

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
)

// callPattern is the traffic of an outsideCaller.
type callPattern struct {
	paths    []string // The caller requests these in turn.
	every    time.Duration
	patience time.Duration // How long the caller waits for a response, or keeps a stream open.
}

// ordinaryCalls is the least traffic for which rollcall promises to notice an outage.
func ordinaryCalls() callPattern { return callPattern{[]string{"/"}, time.Second, 5 * time.Second} }

// outsideCaller requests a site at one address, by default each time on a new connection. Unlike a localfleet.Load, it
// keeps its rate while requests hang, as independent visitors do.
type outsideCaller struct {
	stop func()

	mu    sync.Mutex
	calls []finishedCall
}

type finishedCall struct {
	sent, ended time.Time
	err         error
}

// statusError is a response with a status other than 200.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("status %d", int(e)) }

// startCaller waits until the site has its certificate and an endpoint, and then starts a caller.
func (p *productionFleet) startCaller(at siteAt, pattern callPattern) *outsideCaller {
	return p.startCallerWith(p.transportTo(at, ordinaryCalls().patience), at, pattern)
}

// startCallerWith is like startCaller, but connects with the given transport.
func (p *productionFleet) startCallerWith(transport *http.Transport, at siteAt, pattern callPattern) *outsideCaller {
	url := "https://" + hostOfSite(at.site)
	p.await(at.site+" works at "+at.address, func() error {
		return callOnce(p.T.Context(), transport, url+"/healthz", pattern.patience)
	})

	ctx, cancel := context.WithCancel(p.T.Context())
	var running sync.WaitGroup
	c := &outsideCaller{stop: func() {
		cancel()
		running.Wait()
	}}
	p.T.Cleanup(c.stop)
	running.Go(func() {
		ticks := time.Tick(pattern.every)
		for i := 0; awaitTick(ctx, ticks); i++ {
			running.Go(func() {
				sent := time.Now()
				err := callOnce(ctx, transport, url+pattern.paths[i%len(pattern.paths)], pattern.patience)
				c.mu.Lock()
				defer c.mu.Unlock()
				c.calls = append(c.calls, finishedCall{sent, time.Now(), err})
			})
		}
	})
	return c
}

// awaitTick returns false if ctx is done before the next tick.
func awaitTick(ctx context.Context, ticks <-chan time.Time) bool {
	select {
	case <-ticks:
		return true
	case <-ctx.Done():
		return false
	}
}

// transportTo connects to the address for as long as DNS lists it for the site. It waits for a connection and for
// its TLS handshake for patience each.
func (p *productionFleet) transportTo(at siteAt, patience time.Duration) *http.Transport {
	return &http.Transport{
		DisableKeepAlives:   true,
		TLSHandshakeTimeout: patience,
		TLSClientConfig:     &tls.Config{RootCAs: p.Roots, MinVersion: tls.VersionTLS12},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			if !slices.Contains(p.lookUp(hostOfSite(at.site)), at.address) {
				return nil, fmt.Errorf("DNS does not list %s", at.address)
			}
			ctx, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			return p.Dialer(pebble.CAHost)(ctx, network, net.JoinHostPort(at.address, "443"))
		},
	}
}

func callOnce(ctx context.Context, transport *http.Transport, url string, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Call-Id", rand.Text())
	if req.URL.Path == "/socket" {
		req.Header.Set("Connection", "Upgrade")
		req.Header.Set("Upgrade", "websocket")
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusSwitchingProtocols, resp.Header.Get("Content-Type") == "text/event-stream":
		<-ctx.Done()
		return nil
	case resp.StatusCode != http.StatusOK:
		return statusError(resp.StatusCode)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

// callTally sums up finished calls.
type callTally struct {
	succeeded, failed int
	firstFailure      time.Time // When the earliest failed call was sent.
	lastError         error
}

// tallySince sums up the calls that were sent at start or later.
func (c *outsideCaller) tallySince(start time.Time) (tally callTally) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, call := range c.calls {
		switch {
		case call.sent.Before(start):
		case call.err == nil:
			tally.succeeded++
		default:
			if tally.failed == 0 || call.sent.Before(tally.firstFailure) {
				tally.firstFailure = call.sent
			}
			tally.failed++
			tally.lastError = call.err
		}
	}
	return tally
}

func (t callTally) mostlyFails() bool { return t.failed >= 10 && t.failed > t.succeeded }

func (t callTally) mostlySucceeds() bool { return t.succeeded > t.failed }

func (t callTally) String() string {
	return fmt.Sprintf("%d of %d calls failed (last error: %v)", t.failed, t.failed+t.succeeded, t.lastError)
}

// call starts an ordinary caller at each of the site's addresses. The fleet counts as well only while they succeed.
func (p *productionFleet) call(site string, addresses ...string) {
	for _, address := range addresses {
		at := siteAt{site, address}
		p.callers[at] = p.startCaller(at, ordinaryCalls())
	}
}

func (p *productionFleet) stopCalling(at siteAt) {
	p.callers[at].stop()
	delete(p.callers, at)
}
