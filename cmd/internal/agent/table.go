package agent

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/cmd/internal/run"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// The agent looks at an endpoint each second, and at 50 in a second: one costs some 0.2 ms of processor time. It sees the end of
// a process without.
const (
	often     = time.Second
	oftenMost = 10 * time.Second
	eachCheck = 20 * time.Millisecond
	checkSlot = 100 * time.Millisecond
)

// table has what runs on the machine, and how it is. Any goroutine may call its methods.
type table struct {
	opts    Options
	started time.Time // of the agent: EDS servers know when they have heard first of an endpoint
	changed latest.Signal
	ctx     context.Context      // of follow, for the watchers
	begun   chan struct{}        // closed once ctx is set
	again   chan chan<- struct{} // see containers.Options

	mu       sync.Mutex
	complete bool // the engine has said what runs
	rows     map[netip.AddrPort]*row
	refused  map[containers.Refusal]bool
	drains   map[string]*drain // by instance of the container
	watchers sync.WaitGroup
}

// row is an endpoint of the machine.
type row struct {
	containers.Endpoint
	health  fleet.Health // by its checks; "": none has passed
	stop    context.CancelFunc
	since   time.Time // that it is known
	served  bool      // as an EDS server said last
	leaves  bool
	said    agentproto.Said // how far clients are since then
	again   int             // how often it came back after it had begun to leave
	refused string          // why it cannot be announced, as it was logged

	signature string // of its service and address, once it was needed; "" without a key
}

// instance is what EDS servers know this start of the program by.
func (r *row) instance() string {
	if r.again == 0 {
		return r.Instance
	}
	return r.Instance + "+" + strconv.Itoa(r.again)
}

func newTable(o Options) *table {
	return &table{opts: o, started: time.Now(), changed: latest.NewSignal(), begun: make(chan struct{}), again: make(chan chan<- struct{}), rows: make(map[netip.AddrPort]*row), refused: make(map[containers.Refusal]bool), drains: make(map[string]*drain)}
}

// follow checks the endpoints until ctx ends.
func (t *table) follow(ctx context.Context) {
	t.ctx = ctx
	close(t.begun)
	<-ctx.Done()
	t.watchers.Wait()
}

// containers takes what the engine says.
func (t *table) containers(now []containers.Endpoint, refused []containers.Refusal) {
	<-t.begun
	t.mu.Lock()
	defer t.mu.Unlock()
	t.complete = t.complete || !slices.ContainsFunc(refused, func(r containers.Refusal) bool { return r.Unread })
	t.complain(refused)
	there := make(map[netip.AddrPort]bool, len(now))
	for _, e := range now {
		addr := e.Member.Endpoint.Addr
		there[addr] = true
		t.name(&e)
		was := t.rows[addr]
		if was != nil && was.Instance == e.Instance && was.Health == e.Health && was.Inner == e.Inner && was.Member.Service == e.Member.Service {
			was.Endpoint = e
			was.leave(t.leaves(e))
			continue
		}
		t.rows[addr] = t.watch(e)
		if was != nil {
			was.stop()
			t.rows[addr].follow(was)
		}
	}
	for addr, r := range t.rows {
		if !there[addr] {
			r.stop()
			delete(t.rows, addr)
		}
	}
	t.changed.Set()
}

// follow takes over what EDS servers know of the same start of a program, which is checked at another address from now on.
func (r *row) follow(was *row) {
	if r.Instance == was.Instance && r.Member.Service == was.Member.Service {
		leaves := r.leaves
		r.since, r.served, r.said, r.again, r.leaves = was.since, was.served, was.said, was.again, was.leaves
		r.leave(leaves)
	}
}

// leave notes whether the endpoint is to be taken from clients.
func (r *row) leave(leaves bool) {
	if r.leaves == leaves {
		return
	}
	if r.leaves, r.said = leaves, (agentproto.Said{}); !leaves {
		r.again++ // for EDS servers it is another program then
	}
}

// leaves reports whether a container was told to stop, or is about to be. The caller holds mu.
func (t *table) leaves(e containers.Endpoint) bool {
	return e.Member.Endpoint.Health == fleet.Draining || t.drains[e.Instance] != nil
}

// complain says once of each container why it is not served. The caller holds mu.
func (t *table) complain(refused []containers.Refusal) {
	now := make(map[containers.Refusal]bool, len(refused))
	for _, r := range refused {
		if now[r] = true; !t.refused[r] && !r.Unread { // of which the log has more already
			t.opts.Logger.Warn("container is not served", "container", r.Container, "service", r.Service, "reason", r.Reason)
		}
	}
	t.refused = now
}

// name adds the tags by which operators find an endpoint.
func (t *table) name(e *containers.Endpoint) {
	tags := maps.Clone(e.Member.Endpoint.Tags)
	if tags == nil {
		tags = make(map[string]string)
	}
	for tag, value := range map[string]string{agentproto.TagMachine: t.opts.Name, agentproto.TagContainer: e.Container} {
		if _, own := tags[tag]; !own && len(tags) < fleet.MaxTags {
			tags[tag] = value
		}
	}
	e.Member.Endpoint.Tags = tags
	if e.Member.Endpoint.Locality == (fleet.Locality{}) {
		e.Member.Endpoint.Locality = t.opts.Locality
	}
}

// watch checks an endpoint from now on. The caller holds mu.
func (t *table) watch(e containers.Endpoint) *row {
	r := &row{Endpoint: e, since: time.Now(), leaves: t.leaves(e)}
	ctx, stop := context.WithCancel(t.ctx)
	r.stop = stop
	at := e.Inner
	if !at.IsValid() {
		at = e.Member.Endpoint.Addr
	}
	if e.Health == containers.HealthImage || e.Health == containers.HealthNone { // others check it, or nobody
		r.health = fleet.Healthy
		return r
	}
	check, err := run.ParseHealth(e.Health, at)
	if err != nil { // the labels were checked
		t.opts.Logger.Warn("container is not checked", "container", e.Container, "err", err)
		r.health = fleet.Healthy
		return r
	}
	logger := t.opts.Logger.With("container", e.Container)
	t.watchers.Go(func() {
		run.Watch(ctx, e.Member.Service, at, check, t.untilCheck, logger, func(health fleet.Health, why error) {
			t.mu.Lock()
			defer t.mu.Unlock()
			if ctx.Err() != nil {
				return
			}
			r.health = health
			t.changed.Set()
			if log := logger.With("service", e.Member.Service, "address", e.Member.Endpoint.Addr); health == fleet.Healthy {
				log.Info("healthy")
			} else {
				log.Warn(string(health), "err", why)
			}
		})
	})
	return r
}

// untilCheck returns when the next check of an endpoint is due: together with those of some others, since it costs as much again
// to wake up for it.
func (t *table) untilCheck() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, every := time.Now(), min(max(often, time.Duration(len(t.rows))*eachCheck), oftenMost)
	return now.Add(every).Round(checkSlot).Sub(now)
}

// entries are what EDS servers are to know, and whether that is all.
func (t *table) entries() (now map[netip.AddrPort]agentproto.Entry, complete bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now = make(map[netip.AddrPort]agentproto.Entry, len(t.rows))
	for addr, r := range t.rows {
		if r.health == "" && !r.leaves { // an earlier agent may have registered it
			now[addr] = agentproto.Entry{Addr: addr, Instance: r.instance(), State: agentproto.Starts}
			continue
		}
		e, err := t.entryOf(r)
		if err != nil {
			if reason := err.Error(); r.refused != reason {
				r.refused = reason
				t.opts.Logger.Warn("container is not served", "container", r.Container, "service", r.Member.Service, "reason", reason)
			}
			continue
		}
		now[addr] = e
	}
	return now, t.complete
}

// entryOf is what an EDS server is told of r. The caller holds mu.
func (t *table) entryOf(r *row) (agentproto.Entry, error) {
	m := r.Member
	m.Started, m.Version, m.Role, m.Probe.OnBehalf = t.started, fleet.FormatVersion, fleet.RoleUpstream, true
	m.Probe.Interval = agentproto.Interval(len(t.rows))
	if key := t.opts.Keys[m.Service]; key != nil && r.signature == "" {
		r.signature = fleet.SignEndpoint(t.opts.Pool.Fleet, m.Service, m.Endpoint.Addr, key)
	}
	m.Signature = r.signature
	switch {
	case r.leaves:
		m.Endpoint.Health = fleet.Healthy
	case !r.Ready:
		m.Endpoint.Health = fleet.Unhealthy
	default:
		m.Endpoint.Health = r.health
	}
	meta, err := fleet.Encode(m)
	if err != nil { // its labels may leave no room for the tags that the agent adds
		m.Endpoint.Tags = maps.Clone(m.Endpoint.Tags)
		maps.DeleteFunc(m.Endpoint.Tags, func(tag, value string) bool {
			return tag == agentproto.TagMachine && value == t.opts.Name || tag == agentproto.TagContainer && value == r.Container
		})
		if meta, err = fleet.Encode(m); err != nil {
			return agentproto.Entry{}, err
		}
	}
	e := agentproto.Entry{Addr: m.Endpoint.Addr, Instance: r.instance(), Meta: meta}
	if r.leaves {
		e.State = agentproto.Leaves
	}
	return e, nil
}

// changes returns the lines that turn what was sent into what is now, and brings sent up to date.
func changes(sent, now map[netip.AddrPort]agentproto.Entry) (lines []agentproto.Entry) {
	for addr, was := range sent {
		if _, there := now[addr]; !there {
			lines = append(lines, agentproto.Entry{Addr: addr, State: agentproto.Ended, Instance: was.Instance})
			delete(sent, addr)
		}
	}
	for addr, e := range now {
		if was, known := sent[addr]; !known || !reflect.DeepEqual(was, e) {
			lines = append(lines, e)
			sent[addr] = e
		}
	}
	return lines
}

// heard takes what an EDS server says of an endpoint.
func (t *table) heard(s agentproto.Said) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.rows[s.Addr]
	if r == nil || s.Instance != r.instance() {
		return
	}
	if s.Gone || s.Behind != "" {
		r.said = s
	} else {
		r.served = s.Served
	}
	log := t.opts.Logger.With("container", r.Container, "service", r.Member.Service, "address", s.Addr)
	switch {
	case s.Served:
		log.Info("served")
	case s.Gone && len(s.Unsure) > 0:
		log.Info("no client reports a request there any more, and some report none")
	case s.Gone:
		log.Info("no client has a request there any more")
	case s.Behind != "":
		log.Info("waiting for clients", "behind", s.Behind)
	case s.Ended && !r.leaves: // an agent before this one had it leave
		r.again++
		t.changed.Set()
	case s.Cause != "":
		log.Warn("not served", "reason", fmt.Sprintf("%.500s", s.Cause))
	}
}
