package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxPollCPUShare = 0.03 // Target for polls as Envoy sends them, as a fraction of a core.
	refreshDelay    = time.Second
)

// measurePollers measures the cost of REST polls that find no change, in two variants. Polls that announce their
// timeout in a header, as Envoy's do, are long polls: the server waits for a change or until the timeout has nearly
// expired. Polls without the header are answered immediately.
func measurePollers(ctx context.Context, b *bench, w io.Writer) error {
	c, err := b.startServer("rollcall")
	if err != nil {
		return err
	}
	defer c.stop()
	if _, err := c.send(command{Do: doLoad, Load: dataSize{1, 1_000}}); err != nil {
		return err
	}
	n, longPollShare := scaled(b, 1_000), 0.0
	fmt.Fprintf(w, "\n%d pollers over REST, %s to %s after each answer\n", n, refreshDelay, 2*refreshDelay)
	for _, variant := range []string{"at once", "held"} {
		p := pollerGroup{url: "http://" + c.hello.HTTP + "/v3/discovery:endpoints"}
		if variant == "held" {
			p.timeoutHeader = "5000" // The timeout in rollcall's bootstrap.
		}
		polls, share, err := p.measure(ctx, b, c, n)
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "  %-7s %4.0f polls per second not modified, %d in full, %d failed; %.1f %% of a core\n",
			variant, polls, p.full.Load(), p.failed.Load(), 100*share)
		longPollShare = share // Only the last variant, long polling, has a target.
	}
	printVerdict(w, "% of a core at most", 100*maxPollCPUShare, longPollShare <= maxPollCPUShare)
	return nil
}

// pollerGroup simulates Envoys that poll for endpoints over REST, and counts their responses by outcome.
type pollerGroup struct {
	client                  *http.Client
	url                     string
	timeoutHeader           string // The timeout to announce, in milliseconds. Empty for none.
	unchanged, full, failed atomic.Int64
}

// measure runs n pollers. It returns how many polls per second get a 304 response, and the fraction of a core that the
// server uses.
func (p *pollerGroup) measure(ctx context.Context, b *bench, c *serverProcess, n int) (polls, share float64, err error) {
	duration := 10 * time.Second
	if b.short {
		duration = 2 * time.Second
	}
	ctx, cancel := context.WithCancel(ctx)
	p.client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: n}, Timeout: waitTimeout}
	defer p.client.CloseIdleConnections()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i := range n {
		wg.Go(func() { p.run(ctx, i) })
	}
	time.Sleep(4 * refreshDelay) // Let every poller fetch the initial assignment.
	before, err := c.send(command{Do: doStats})
	if err != nil {
		return 0, 0, err
	}
	p.unchanged.Store(0)
	p.full.Store(0)
	time.Sleep(duration)
	polls = float64(p.unchanged.Load()) / duration.Seconds()
	after, err := c.send(command{Do: doStats})
	return polls, float64(after.CPUBefore-before.CPU) / float64(duration), err
}

// run polls until ctx is done. Like Envoy, it waits for refreshDelay after each response, plus a random jitter of up to
// the same length.
func (p *pollerGroup) run(ctx context.Context, i int) {
	version := ""
	next := time.NewTimer(rand.N(refreshDelay))
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
		body := fmt.Sprintf(
			`{"version_info":%q,"node":{"id":"poller-%d","cluster":"fanout"},"resource_names":["s0"],"type_url":"type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"}`, version, i)
		if err := p.poll(ctx, body, &version); err != nil && ctx.Err() == nil {
			p.failed.Add(1)
		}
		next.Reset(refreshDelay + rand.N(refreshDelay))
	}
}

func (p *pollerGroup) poll(ctx context.Context, body string, version *string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if p.timeoutHeader != "" {
		req.Header.Set("X-Envoy-Expected-Rq-Timeout-Ms", p.timeoutHeader)
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode == http.StatusNotModified:
		p.unchanged.Add(1)
	case resp.StatusCode == http.StatusOK:
		p.full.Add(1)
		if _, after, ok := strings.Cut(string(b[:min(len(b), 100)]), `"version_info":"`); ok {
			*version, _, _ = strings.Cut(after, `"`)
		}
	default:
		return fmt.Errorf("status %d", resp.StatusCode)
	}
	return nil
}
