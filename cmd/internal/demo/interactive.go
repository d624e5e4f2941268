package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// watchInterval is how often the demo polls for endpoint changes.
const watchInterval = 200 * time.Millisecond

// runInteractive suggests commands to try, and prints endpoint changes until ctx is done.
func (d *demo) runInteractive(ctx context.Context) error {
	seen, err := d.fleet.API.Service(ctx, d.service)
	if err != nil {
		return err
	}
	d.printSuggestions() // Print after the first read, so that the user's first change is not missed.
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

// printSuggestions prints commands for the user to try. They include --server, because this machine may also have
// joined a real fleet.
func (d *demo) printSuggestions() {
	a, service := d.fleet.Addresses, d.service
	last := d.upstreams[len(d.upstreams)-1]
	api := "http://localhost:" + portOf(a.HTTP)
	fmt.Fprintf(d.out, `
All processes run. In another terminal, try:

  curl -v localhost:%[1]s/
  %[6]s status --server %[10]s
  %[6]s hosts --server %[10]s
  curl %[2]s/edsservice/%[3]s
  curl -X PUT -H 'Content-Type: application/json' -d '{"hosts":[]}' %[2]s/edsservice/%[3]s
  curl -X DELETE %[2]s/edsservice/%[3]s
  kill -9 %[4]d        # the upstream on port %[5]d
  %[6]s upstream -p %[7]d --join %[8]s

Console: %[2]s/
Logs: %[9]s
Ctrl-C stops everything.

`, portOf(a.Listener), api, service, last.PID(), last.Port, d.fleet.Binary, findSparePort(firstSparePort),
		a.Gossip, d.fleet.Dir, a.HTTP)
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
