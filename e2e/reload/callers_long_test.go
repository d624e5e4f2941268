package reload

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
)

// The URLs of the listeners. The host name always leads to the machine.
const (
	plainURL = "http://" + pebble.ShopHost + ":10000"
	tcpURL   = "http://" + pebble.ShopHost + ":7000"
	httpsURL = "https://" + pebble.ShopHost
)

// dial connects to a port of the machine from the distant host.
func (m *machine) dial(ctx context.Context, network, address string) (net.Conn, error) {
	_, port, _ := strings.Cut(address, ":")
	return m.fleet.Dialer(pebble.SpareHost)(ctx, network, m.fleet.Addr(pebble.FirstServer)+":"+port)
}

// caller sends POST requests, because Go would repeat a GET after a reset.
type caller struct {
	url       string
	transport *http.Transport
	sent      atomic.Int64
}

func (m *machine) newCaller(url string, isHTTP2, reconnects bool) *caller {
	var protocols http.Protocols
	protocols.SetHTTP1(!isHTTP2)
	protocols.SetHTTP2(isHTTP2)
	protocols.SetUnencryptedHTTP2(isHTTP2)
	return &caller{url: url, transport: &http.Transport{
		DialContext:       m.dial,
		TLSClientConfig:   &tls.Config{RootCAs: m.fleet.Roots},
		Protocols:         &protocols,
		DisableKeepAlives: reconnects,
	}}
}

func (c *caller) post() error {
	defer c.sent.Add(1)
	resp, err := (&http.Client{Transport: c.transport, Timeout: harness.Timeout}).Post(c.url, "text/plain", nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", c.url, resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

// underLoad runs the steps while callers of every kind use the URLs, and fails the test for each request that fails. Every
// caller sends requests before and after each step. The round-trip time limits the load.
func (m *machine) underLoad(urls []string, steps ...func()) {
	var callers []*caller
	for _, url := range urls {
		m.fleet.Eventually(func(context.Context) error { return m.newCaller(url, false, true).post() })
		for _, reconnects := range []bool{false, true, true, true} {
			callers = append(callers, m.newCaller(url, false, reconnects))
			if url != tcpURL { // The application speaks only HTTP/1.1.
				callers = append(callers, m.newCaller(url, true, reconnects))
			}
		}
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(m.t.Context())
	defer stop()
	for i, c := range callers {
		running.Go(func() {
			defer c.transport.CloseIdleConnections()
			time.Sleep(time.Duration(i) * roundTrip / 3) // Some handshake is then under way at every moment.
			for ctx.Err() == nil {
				if err := c.post(); err != nil {
					m.t.Errorf("a caller with %s has lost a request: %v", c.transport.Protocols, err)
					time.Sleep(roundTrip)
				}
			}
		})
	}
	total := m.awaitRequests(callers)
	for _, step := range steps {
		step()
		total = m.awaitRequests(callers)
	}
	m.t.Logf("%d requests to %s", total, urls)
}

// awaitRequests waits until each caller has sent a whole new request, and returns the number of all requests before.
func (m *machine) awaitRequests(callers []*caller) (total int64) {
	before := make([]int64, len(callers))
	for i, c := range callers {
		before[i] = c.sent.Load()
		total += before[i]
	}
	m.fleet.Eventually(func(context.Context) error {
		for i, c := range callers {
			if c.sent.Load() < before[i]+2 {
				return fmt.Errorf("a request to %s hangs", c.url)
			}
		}
		return nil
	})
	return total
}
