package api

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers/await"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

// Timeouts for a write that waits for clients to acknowledge it.
const (
	defaultWait          = draintime.DefaultWait
	maxWait              = 10 * time.Minute
	responseWriteTimeout = 30 * time.Second // Time allowed for sending the response after the wait.
)

// readWait returns how long a request wants to wait for acknowledgements, or 0 if it does not.
func readWait(query url.Values) (time.Duration, error) {
	switch {
	case !query.Has("wait") && !query.Has("timeout"):
		return 0, nil
	case !strings.EqualFold(query.Get("wait"), "acked"):
		return 0, problemf(http.StatusBadRequest, "wait is %.60q: want acked", query.Get("wait"))
	case query.Has("dry_run"):
		return 0, problemf(http.StatusBadRequest, "wait and dry_run are both set: want one")
	case !query.Has("timeout"):
		return defaultWait, nil
	}
	d, err := userinput.Duration(query.Get("timeout"))
	if err != nil || d <= 0 || d > maxWait {
		return 0, problemf(http.StatusBadRequest,
			"timeout is %.60q: want a duration such as 10s, at most %v", query.Get("timeout"), maxWait)
	}
	return d, nil
}

// committedWrite describes a stored change to the overrides that clients have yet to acknowledge.
type committedWrite struct {
	keys    []override.Key      // The keys of one service, one route or one selector.
	written []override.Override // The override written for each key. Zero if it did not change.
	// The service as it was before the write.
	before  registry.Service
	removes bool // Wait for the endpoints to leave service, even if the Snapshot still serves them.
	// The write concerns none of the service's extra settings, so it does not wait for an EDS server that lacks them.
	ignoresExtraSettings bool
}

// maxConcurrentWaits limits how many services and routes one write waits for in parallel.
const maxConcurrentWaits = 32

// extendDeadline lifts the server's timeouts so that a handler can wait until the deadline, and returns a context that
// is done at that time.
func extendDeadline(w http.ResponseWriter, r *http.Request, deadline time.Time) (context.Context, context.CancelFunc) {
	control := http.NewResponseController(w) // The calls fail only if the server does not support deadlines.
	_ = control.SetReadDeadline(time.Time{})
	_ = control.SetWriteDeadline(deadline.Add(responseWriteTimeout))
	return context.WithDeadline(r.Context(), deadline)
}

// waitAcked waits until all xDS clients have acknowledged the writes. It returns nil if the request did not ask to
// wait. The writes stay in effect whatever the outcome.
//
// It first waits for the writes to appear in the Snapshot. It then turns each write into questions, each of which
// describes a state that clients must reach, such as "service web no longer includes 10.0.0.7:9000". Every EDS server
// answers the questions for its own clients.
func (a *apiHandler) waitAcked(
	w http.ResponseWriter,
	r *http.Request,
	opts writeOptions,
	writes ...committedWrite,
) *client.Waited {
	if opts.wait == 0 {
		return nil
	}
	deadline := time.Now().Add(opts.wait)
	ctx, cancel := extendDeadline(w, r, deadline)
	defer cancel()
	_, revision := a.Overrides.Active()
	if err := a.Registry.Wait(ctx, revision); err != nil {
		return &client.Waited{Behind: []string{"this EDS server: the override is not in service yet"}}
	}
	var questions []await.Question
	for _, write := range writes {
		stamps, replaced := a.stampsOf(write)
		if replaced {
			return &client.Waited{Behind: []string{"this EDS server: another override has replaced this one"}}
		}
		for _, q := range write.questions(a.Registry.Snapshot(), a.Aperture) {
			q.Overrides = stamps
			questions = append(questions, q)
		}
	}
	return a.waitForAll(r, deadline, questions)
}

// stampsOf returns the stamps (version timestamps) of a write's overrides by ID, or reports that a later write has
// replaced one of them.
func (a *apiHandler) stampsOf(write committedWrite) (stamps map[string]replica.Stamp, replaced bool) {
	stamps = make(map[string]replica.Stamp)
	for i, k := range write.keys {
		if written := write.written[i]; !written.Stamp.IsZero() && a.Overrides.Newest(k).ETag() != written.ETag() {
			return nil, true
		}
		records := k.RecordKeys()
		if write.ignoresExtraSettings {
			records = []override.Key{k}
		}
		a.addStamps(stamps, records)
	}
	return stamps, false
}

// addStamps adds the current stamp of each record to stamps, unless the store has no such record.
func (a *apiHandler) addStamps(stamps map[string]replica.Stamp, records []override.Key) {
	for _, record := range records {
		if stamp, _ := a.Overrides.StampOf(record.ID()); !stamp.IsZero() {
			stamps[record.ID()] = stamp
		}
	}
}

// waitForAll waits for each question concurrently until the deadline, and combines the results.
func (a *apiHandler) waitForAll(r *http.Request, deadline time.Time, questions []await.Question) *client.Waited {
	v := &client.Waited{Acked: true}
	var (
		mu    sync.Mutex // Guards v.
		group errgroup.Group
	)
	group.SetLimit(maxConcurrentWaits)
	for _, q := range questions {
		group.Go(func() error {
			result := a.WaitForAcks(r.Context(), q, time.Until(deadline))
			mu.Lock()
			defer mu.Unlock()
			v.Acked = v.Acked && result.Outcome == barrier.Confirmed
			v.By = max(v.By, result.Acked)
			v.ConnectedOnly = v.ConnectedOnly || result.Gaps.Any
			for _, client := range result.WaitingFor() {
				if !slices.Contains(v.Behind, client) {
					v.Behind = append(v.Behind, client)
				}
			}
			return nil
		})
	}
	_ = group.Wait() // The goroutines never return an error.
	return v
}

// questions returns the states that clients must acknowledge: those that the affected endpoints have in snap. aperture
// is the server's default for how many of a service's endpoints each client receives.
func (write committedWrite) questions(snap *registry.Snapshot, aperture int) []await.Question {
	selection := write.keys[0].Selection()
	if selection == nil {
		return []await.Question{write.question(snap, aperture)}
	}
	var questions []await.Question
	for _, service := range snap.Services {
		q := await.Question{Service: service.Name}
		for _, h := range selectedEndpoints(service, selection) {
			if isServed(service, h.Addr, uuid.Nil) {
				q.Served = append(q.Served, h.Addr)
			} else {
				q.NotServed = append(q.NotServed, h.Addr)
			}
		}
		if len(q.Served)+len(q.NotServed) > 0 {
			questions = append(questions, q)
		}
	}
	return questions
}

// question returns the state that clients must acknowledge after a write to one service or route.
func (write committedWrite) question(snap *registry.Snapshot, aperture int) await.Question {
	if route := write.keys[0].Route; route != "" {
		return await.Question{Route: route}
	}
	service := write.keys[0].Service
	after, _ := snap.Find(service)
	q := await.Question{Service: service}
	var addrs []netip.AddrPort
	for _, k := range write.keys {
		switch k.Kind() {
		case override.KindList:
			addrs = append(addrs, affectedAddresses(write.before, after)...)
		case override.KindSettings:
			// Settings are sent in the service's xDS cluster.
			q.Cluster = true
			if !settingsChangeAssignment(write.before, after, aperture) {
				continue
			}
			fallthrough
		case override.KindSplit: // Every endpoint gets a new weight, or goes to different clients.
			for _, from := range []registry.Service{write.before, after} {
				for h := range from.EachServed() {
					addrs = append(addrs, h.Addr)
				}
			}
		default:
			if k.IsContainer() {
				addrs = append(addrs, containerAddresses(k.Endpoint, write.before, after)...)
				continue
			}
			addr, err := netip.ParseAddrPort(k.Endpoint)
			if err != nil {
				id, _ := uuid.Parse(k.Endpoint) // The only other kind of key is a UUID.
				addr = addressOf(id, snap, write.before)
				// A question can name only one process. With several keys, it covers any process at their addresses.
				if len(write.keys) == 1 {
					q.Process = id
				}
			}
			if addr.IsValid() {
				addrs = append(addrs, addr)
			}
		}
	}
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	for _, addr := range slices.Compact(addrs) {
		if !write.removes && isServed(after, addr, q.Process) {
			q.Served = append(q.Served, addr)
		} else {
			q.NotServed = append(q.NotServed, addr)
		}
	}
	return q
}

// containerAddresses returns the addresses of the container NAME@MACHINE in two states of its service.
func containerAddresses(container string, before, after registry.Service) (addrs []netip.AddrPort) {
	for _, h := range slices.Concat(before.Endpoints, after.Endpoints) {
		if h.Container == container {
			addrs = append(addrs, h.Addr)
		}
	}
	return addrs
}

// settingsChangeAssignment reports whether a change to a service's settings affects the endpoints that clients receive:
// their weights during warm-up, their priorities by zone, or the size of each client's subset (the aperture).
func settingsChangeAssignment(before, after registry.Service, aperture int) bool {
	n := len(after.Endpoints)
	return before.Warmup != after.Warmup || before.Near != after.Near ||
		before.ApertureSize(n, aperture) != after.ApertureSize(n, aperture)
}

// affectedAddresses returns the addresses that a change to a service's manual list affects. Unless the service is
// pinned, registered endpoints come and go independently, so they are included only if their served state changed.
func affectedAddresses(before, after registry.Service) (addrs []netip.AddrPort) {
	for _, from := range []registry.Service{before, after} {
		for _, h := range from.Endpoints {
			if after.Mode == override.Pin || h.Source == registry.Manual ||
				isServed(before, h.Addr, uuid.Nil) != isServed(after, h.Addr, uuid.Nil) {
				addrs = append(addrs, h.Addr)
			}
		}
	}
	return addrs
}

// isServed reports whether the service serves addr. If process is not uuid.Nil, an endpoint that belongs to another
// process does not count.
func isServed(s registry.Service, addr netip.AddrPort, process uuid.UUID) bool {
	return slices.ContainsFunc(s.EndpointsAt(addr), func(h *registry.Endpoint) bool {
		isSameProcess := process == uuid.Nil || h.ID == uuid.Nil || h.ID == process
		return h.Served && isSameProcess
	})
}

// addressOf returns the address of a process, falling back to its address before the write.
func addressOf(id uuid.UUID, snap *registry.Snapshot, before registry.Service) netip.AddrPort {
	if m, ok := snap.Member(id); ok {
		return m.Endpoint.Addr
	}
	for _, h := range before.Endpoints {
		if h.ID == id {
			return h.Addr
		}
	}
	return netip.AddrPort{}
}
