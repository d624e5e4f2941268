package loadstats

import (
	"maps"
	"net/netip"
	"time"
)

const (
	// MaxFailureGap is the longest pause between two failures of one spell. An Envoy that cannot connect to an endpoint
	// tries it again within 15 seconds, and may need several more for the attempt to time out.
	MaxFailureGap = 30 * time.Second
	// failureRunMemory outlasts the longest ejection by the EDS servers, during which an endpoint gets no requests.
	failureRunMemory = 17 * time.Minute
	maxFailureRuns   = 256 // For each client.
)

// FailingClient is a client whose latest requests to an endpoint have all failed. EDS servers exchange it.
type FailingClient struct {
	Service  string         `json:"service"`
	Endpoint netip.AddrPort `json:"endpoint"`
	Node     string         `json:"node"`
	// Label is Node with the name of its machine, as in "envoy on web-1".
	Label string `json:"label,omitempty"`
}

// FailureRun describes the requests that a client has sent to an endpoint since the last one succeeded. Unlike the
// sliding windows, it notices a client that rarely tries the endpoint because its own outlier detection has ejected it.
type FailureRun struct {
	FailingClient
	From        netip.Addr // The address of the client's machine.
	Since, Last time.Time  // The first and the last failure of the latest spell. See MaxFailureGap.
	failures    uint64
}

// FailingPath says which clients of the fleet fail all their requests to one endpoint.
type FailingPath struct {
	Nodes         []string // The clients' labels, or else their node IDs, sorted.
	OthersSucceed bool     // Whether recent requests of another client have succeeded.
}

// FailingPaths holds a FailingPath by service and endpoint.
type FailingPaths map[string]map[netip.AddrPort]FailingPath

// trackFailureRuns extends or ends c's runs according to a report. The caller must hold the table's mutex.
func (c *Client) trackFailureRuns(report []ServiceReport, now time.Time) {
	memory := failureRunMemory
	if len(c.failureRuns) >= maxFailureRuns {
		memory = MaxFailureGap // The runs of endpoints that have crashed must not keep out new ones.
	}
	maps.DeleteFunc(c.failureRuns, func(_ FailingClient, run FailureRun) bool { return now.Sub(run.Last) > memory })
	for _, s := range report {
		for _, n := range s.Targets {
			if n.Done == 0 || !n.Addr.IsValid() {
				continue
			}
			key := FailingClient{Service: s.Name, Endpoint: n.Addr, Node: c.Node}
			if n.Failed < n.Done {
				delete(c.failureRuns, key)
			} else {
				c.extendFailureRun(key, n.Failed, now)
			}
		}
	}
}

func (c *Client) extendFailureRun(key FailingClient, failures uint64, now time.Time) {
	run, known := c.failureRuns[key]
	if !known && len(c.failureRuns) >= maxFailureRuns {
		return
	}
	if !known || now.Sub(run.Last) > MaxFailureGap {
		run.Since = now
	}
	run.FailingClient = key
	run.From = c.machine.addr
	run.Last = now
	run.failures += failures
	if c.failureRuns == nil {
		c.failureRuns = make(map[FailingClient]FailureRun)
	}
	c.failureRuns[key] = run
}

// FailureRuns returns the runs of all clients that have at least minFailures requests, in no particular order.
func (t *Table) FailureRuns() (runs []FailureRun) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := range t.clients {
		for _, run := range c.failureRuns {
			if run.failures >= minFailures {
				runs = append(runs, run)
			}
		}
	}
	return runs
}
