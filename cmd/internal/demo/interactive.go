package demo

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

const (
	// watchInterval is how often the demo polls for endpoint changes.
	watchInterval = 200 * time.Millisecond
	// backgroundRate is the number of requests per second that the demo sends while the user looks around.
	backgroundRate = 5
)

// runInteractive suggests commands to try, and prints endpoint changes until ctx is done.
func (d *demo) runInteractive(ctx context.Context) error {
	seen, err := d.fleet.API.Service(ctx, d.service)
	if err != nil {
		return err
	}
	d.printSuggestions() // Print after the first read, so that the user's first change is not missed.
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sending.Go(func() { d.sendRequests(ctx) })
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			fmt.Fprintln(d.out)
			return nil
		case <-d.eds.Done():
			return fmt.Errorf("the EDS server exited:\n%s", d.eds.Tail(10))
		case <-tick.C:
		}
		current, err := d.fleet.API.Service(ctx, d.service)
		if err != nil {
			continue // The server may be exiting, which the next iteration detects.
		}
		for _, line := range describeChanges(seen, current) {
			d.logf("%s", line)
		}
		seen = current
	}
}

// sendRequests sends requests through Envoy until ctx is done, because the console shows errors and latency only for the
// last minute's requests. It discards the responses, so that the demo can run for any length of time.
func (d *demo) sendRequests(ctx context.Context) {
	periodic.Every(ctx, time.Second/backgroundRate, func() { d.fleet.Client.Get(ctx) })
}

// printSuggestions prints the console's address, and commands for the user to try.
func (d *demo) printSuggestions() {
	a, last := d.fleet.Addresses, d.upstreams[len(d.upstreams)-1]
	fmt.Fprintf(d.out, `
Console: http://localhost:%s/
The demo sends %d requests a second. Their errors and latency appear there within half a minute.

In another terminal, try:
  %-22s  # each application answers with its id
  %-22s  # crash the application on port %d
  %-22s  # see that it gets no more requests

Ctrl-C stops everything. Until then, the logs are in %s.

`, portOf(a.HTTP), backgroundRate, "curl localhost:"+portOf(a.Listener), fmt.Sprint("kill -9 ", last.PID()), last.Port,
		hostsCommand(d.fleet.Binary, a.HTTP, d.hasOtherServer), d.fleet.Dir)
}

// hostsCommand returns the shortest command that lists the endpoints of the EDS server whose HTTP address is api.
func hostsCommand(binary, api string, hasOtherServer bool) string {
	command := shellword.Quote(binary) + " hosts"
	if isOnPath(binary) {
		command = filepath.Base(binary) + " hosts"
	}
	if hasOtherServer || api != localfleet.DefaultAddresses().HTTP {
		command += " --server " + api
	}
	return command
}

// isOnPath reports whether a shell runs binary when it is given only the binary's name.
func isOnPath(binary string) bool {
	found, err := exec.LookPath(filepath.Base(binary))
	if err != nil {
		return false
	}
	foundInfo, foundErr := os.Stat(found)
	info, err := os.Stat(binary)
	return foundErr == nil && err == nil && os.SameFile(foundInfo, info)
}

// describeChanges returns one line for each difference between two states of a service.
func describeChanges(before, after localfleet.Service) []string {
	var lines []string
	if before.Mode != after.Mode {
		lines = append(lines, fmt.Sprintf("mode: %s → %s", orNone(before.Mode), orNone(after.Mode)))
	}
	old, current := hostsByKey(before), hostsByKey(after)
	for _, h := range before.Hosts {
		if _, ok := current[hostKey(h)]; !ok {
			lines = append(lines, "- "+describeHost(h)+" was removed")
		}
	}
	for _, h := range after.Hosts {
		was, ok := old[hostKey(h)]
		switch {
		case !ok:
			lines = append(lines, "+ "+describeHost(h)+" was added, "+h.State)
		case was.State != h.State:
			lines = append(lines, "~ "+describeHost(h)+" is "+h.State)
		}
	}
	return lines
}

func hostsByKey(s localfleet.Service) map[string]localfleet.Host {
	hosts := make(map[string]localfleet.Host, len(s.Hosts))
	for _, h := range s.Hosts {
		hosts[hostKey(h)] = h
	}
	return hosts
}

// hostKey identifies an endpoint. The address is not enough, because it can be both listed manually and
// self-registered.
func hostKey(h localfleet.Host) string {
	return fmt.Sprint(h.IP, " ", h.Port, " ", h.Source, " ", h.ID)
}

func describeHost(h localfleet.Host) string {
	name := h.ID
	if name == "" {
		name = h.Source
	}
	return fmt.Sprintf("%s:%d (%s)", h.IP, h.Port, name)
}

func orNone(mode string) string {
	if mode == "" {
		return "none"
	}
	return mode
}
