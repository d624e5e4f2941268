package registration_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

var seeds = flag.Int("seeds", 10, "the number of random histories to run")

const (
	rounds         = 4  // Each ends with healing the network and checking the servers.
	faultySeconds  = 75 // Long enough for leases to expire during a partition.
	healingSeconds = 40 // Longer than a lease, and than the longest backoff of anti-entropy.
	renewEvery     = 10 // Seconds.
)

// The test runs three servers' replicated stores through random requests and faults in virtual time, and compares the
// outcome with a model in which the last acknowledged request wins. A seed always gives the same history (see
// model_schedule_test.go). To run more seeds, or to repeat one that failed:
//
//	go test ./eds/internal/registration -run TestServersConverge -seeds 1000
//	go test ./eds/internal/registration -run 'TestServersConverge/seed=17$' -seeds 1000
func TestServersConvergeOnTheLastAcknowledgedWrite(t *testing.T) {
	checked, excused := 0, 0
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			dbs := [3]*bbolt.DB{databasetest.New(t), databasetest.New(t), databasetest.New(t)}
			synctest.Test(t, func(t *testing.T) {
				m := newModel(t, seed, dbs)
				defer m.stop()
				for round := 0; round < rounds && !t.Failed(); round++ {
					m.runRound()
				}
				checked, excused = checked+m.checked, excused+m.excused
			})
		})
	}
	t.Logf("%d results were compared with the model, and %d were excused", checked, excused)
	if checked < 4*excused {
		t.Error("too few results were compared")
	}
}

// write is an acknowledged request that has changed the model.
type write struct {
	holders [3]bool       // The servers that have it on disk.
	stamp   replica.Stamp // The version that it created. Zero if it changed nothing at its server.
}

// durability tracks whether the writes on which an expected result depends have survived.
type durability struct {
	writes []*write
	lost   bool // Every server that had one of them has lost its disk.
}

// add records a write. If it is independent, the result no longer depends on the earlier ones.
func (d *durability) add(s *server, before, after replica.Stamp, independent bool) {
	w := new(write)
	if w.holders[s.index] = true; after != before {
		w.stamp = after
	}
	if independent {
		*d = durability{}
	}
	d.writes = append(d.writes, w)
}

// noteCopy records that the server has the given version on disk.
func (d *durability) noteCopy(s *server, stamp replica.Stamp) {
	for _, w := range d.writes {
		w.holders[s.index] = w.holders[s.index] || (!stamp.IsZero() && w.stamp == stamp)
	}
}

func (d *durability) loseDisk(s *server) {
	for _, w := range d.writes {
		w.holders[s.index] = false
		d.lost = d.lost || w.holders == [3]bool{}
	}
}

// app is a process that has registered an address.
type app struct {
	service  string
	instance string // Empty if it sends none.
	name     string // Set if it uses Consul's API, and renews with check updates.
	weight   uint32
	renews   bool // Otherwise it registers only once, as a deployment script does.
}

// port is an address, and what the acknowledged requests have left there.
type port struct {
	durability
	addr     netip.AddrPort
	open     bool
	app      *app // Nil if it has deregistered or crashed. After a deregistration the port stays open.
	replaced *app // The old process of a reload, which has yet to deregister.
	deleted  *app // A deregistered application, one of whose renewals may still be on its way.
	// What the requests of a Consul application have last stated, by part. See model_consul_test.go.
	stated map[string]*statement
	// The service and Consul name of the latest registration, and since when all registrations have had them.
	holder      string
	holderSince time.Time
}

// target is an endpoint that operators override.
type target struct {
	durability
	key   override.Key
	state override.State
}

type model struct {
	*cluster
	random           *rand.Rand
	ports            []*port
	targets          []*target
	began            time.Time
	history          []string
	instances        int
	checked, excused int
}

func newModel(t *testing.T, seed uint64, dbs [3]*bbolt.DB) *model {
	m := &model{random: rand.New(rand.NewPCG(seed, 1)), began: time.Now()}
	for i := range uint16(4) {
		addr := netip.AddrPortFrom(netip.MustParseAddr("10.0.0.7"), 9000+i)
		m.ports = append(m.ports, &port{addr: addr})
		m.targets = append(m.targets, &target{key: override.Key{Service: "shop", Endpoint: addr.String()}})
	}
	m.cluster = newCluster(t, seed, dbs, func(addr netip.AddrPort) bool { return m.ports[addr.Port()-9000].open })
	return m
}

func (m *model) stop() {
	for _, s := range m.servers {
		s.stop()
	}
	if m.t.Failed() {
		m.t.Log("history:\n" + strings.Join(m.history, "\n"))
	}
}

func (m *model) logf(format string, args ...any) {
	m.history = append(m.history, fmt.Sprintf("%7.3f ", time.Since(m.began).Seconds())+fmt.Sprintf(format, args...))
}

func (m *model) oneIn(n int) bool { return m.random.IntN(n) == 0 }

func pick[T any](m *model, list ...T) T { return list[m.random.IntN(len(list))] }

// runRound injects faults while applications and operators send requests. It then heals the network and checks the
// servers. No requests are sent meanwhile, because a renewal would hide a missing registration.
func (m *model) runRound() {
	for second := range faultySeconds {
		if m.oneIn(8) {
			m.injectFault()
		}
		m.tick()
		for i, p := range m.ports {
			if m.oneIn(14) {
				m.changeApp(p)
			} else if (second+i)%renewEvery == 0 {
				m.renew(p)
			} else if p.app != nil && p.app.name != "" && m.oneIn(4) {
				m.changeConsulService(p)
			}
		}
		if m.oneIn(4) {
			m.override(pick(m, m.targets...))
		}
		sleep(time.Second)
	}
	m.logf("all faults end")
	m.heal()
	for range healingSeconds {
		m.tick()
		sleep(time.Second)
	}
	m.check()
}

func (m *model) injectFault() {
	s := pick(m, m.servers[:]...)
	m.noteCopies()
	switch fault := m.random.IntN(12); {
	case s.down:
		m.logf("server %d starts", s.index)
		m.start(s)
	case s.paused:
		m.logf("server %d resumes", s.index)
		m.resume(s)
	case fault < 4:
		m.logf("server %d is cut off", s.index)
		m.change(func() {
			for i := range m.cut {
				m.cut[i][s.index], m.cut[s.index][i] = true, true
			}
		})
	case fault < 5:
		to := (s.index + 1) % len(m.servers)
		m.logf("messages from server %d to server %d are lost", s.index, to)
		m.change(func() { m.cut[s.index][to] = true })
	case fault < 6:
		m.logf("the network heals")
		m.change(func() { m.cut, m.servers[2].rejecting = [3][3]bool{}, false })
	case fault < 7:
		// It is always the same server, because two servers that each see a refusal confirm each other.
		m.logf("the firewall of server 2 rejects its connections")
		m.change(func() { m.servers[2].rejecting = true })
	case fault < 9:
		m.logf("server %d is paused", s.index)
		m.pause(s)
	case fault < 11:
		m.logf("server %d crashes", s.index)
		if m.crash(s); m.oneIn(2) {
			m.logf("server %d starts", s.index)
			m.start(s)
		}
	default:
		m.logf("server %d loses its disk and starts again", s.index)
		m.crash(s)
		m.wipe(s)
		for i := range m.ports {
			m.ports[i].loseDisk(s)
			m.targets[i].loseDisk(s)
			for _, st := range m.ports[i].stated {
				st.loseDisk(s)
			}
		}
		m.start(s)
	}
	sleep(stepTime)
}

// noteCopies records which servers have received the writes. It runs a second after the last request, so they have
// saved them.
func (m *model) noteCopies() {
	for _, s := range m.servers {
		for i := range m.ports {
			if s.isRunning() {
				m.ports[i].noteCopy(s, s.record(m.ports[i].addr).Stamp)
				for _, st := range m.ports[i].stated {
					st.noteCopy(s, s.record(m.ports[i].addr).Stamp)
				}
				m.targets[i].noteCopy(s, s.overrides.Newest(m.targets[i].key).Stamp)
			}
		}
	}
}

// request tries the servers in random order until one acknowledges, as a client does, and reports whether one did.
func (m *model) request(what string, send func(*server) bool) bool {
	for _, i := range m.random.Perm(len(m.servers)) {
		if s := m.servers[i]; s.isRunning() && !s.rejecting {
			var acked bool
			step(func() { acked = send(s) })
			m.logf("%s at server %d: acknowledged %t", what, i, acked)
			if acked {
				return true
			}
		}
	}
	return false
}

// changeApp makes something happen to the application at p.
func (m *model) changeApp(p *port) {
	switch action := m.random.IntN(8); {
	case p.replaced != nil:
		if m.deregister(p, p.replaced, p.replaced.instance) {
			p.replaced = nil
		}
	case p.app == nil || action == 0:
		m.startApp(p)
	case action < 3:
		changed := *p.app
		changed.weight = pick[uint32](m, 1, 2)
		m.register(p, &changed, false)
	case action < 4 && p.app.instance != "":
		old, reloaded := p.app, *p.app
		reloaded.instance = m.newInstance()
		if m.register(p, &reloaded, true) {
			p.replaced = old
		}
	case action < 7:
		instance := pick(m, "", p.app.instance)
		if !m.deregister(p, p.app, instance) {
			return
		}
		// Unless the DELETE identifies the application, a server cannot tell a delayed renewal from a restart.
		if instance != "" || p.app.name != "" {
			p.deleted = p.app
		}
		p.app = nil
	default:
		m.logf("%s crashes", p.addr)
		p.app, p.open, p.durability = nil, false, durability{}
	}
}

func (m *model) newInstance() string {
	m.instances++
	return fmt.Sprint("run-", m.instances)
}

// startApp starts another process at p. There are few services and weights, so that its request often equals what a
// stale server has.
func (m *model) startApp(p *port) {
	a := &app{service: pick(m, "shop", "shop", "cart"), weight: pick[uint32](m, 1, 1, 2), renews: !m.oneIn(3)}
	switch m.random.IntN(6) {
	case 0, 1:
		a.instance = m.newInstance()
	case 2, 3:
		a.name, a.renews = fmt.Sprint(a.service, "-", p.addr.Port()), true
	}
	if m.register(p, a, true) {
		p.open, p.deleted = true, nil
	}
}

func (a *app) request(addr netip.AddrPort) regstore.Request {
	return regstore.Request{
		Member: fleet.Member{
			Service:  a.service,
			Endpoint: fleet.Endpoint{Addr: addr, Weight: a.weight},
			Probe:    fleet.Probe{Kind: fleet.ProbeTCP},
		},
		By:       fleet.Registered{By: addr.Addr().String()},
		Instance: a.instance,
	}
}

// register registers a at p, or updates its registration.
func (m *model) register(p *port, a *app, isNewProcess bool) bool {
	return m.request(fmt.Sprintf("PUT %s %+v", p.addr, *a), func(s *server) bool {
		before := s.record(p.addr).Stamp
		req := a.request(p.addr)
		if a.name != "" {
			req, _ = a.consulRequest(s, p.addr, partWeight, fmt.Sprint(a.weight))
		}
		if _, _, err := s.registrations.Put(req); err != nil {
			return false
		}
		// A server that does not know the service starts it with default values, and any other keeps what it has.
		if isNewProcess || s.record(p.addr).Parts[partMaintenance] == s.record(p.addr).Parts[partWeight] {
			p.stated = make(map[string]*statement)
		}
		p.add(s, before, s.record(p.addr).Stamp, isNewProcess)
		p.app = a
		if holder := a.service + "/" + a.name; holder != p.holder {
			p.holder, p.holderSince = holder, time.Now()
		}
		s.waitSaved(p.addr)
		return true
	})
}

// renew sends a request that leaves the model as it is: a renewal, or one that was delayed until after its application
// had deregistered.
func (m *model) renew(p *port) {
	a := p.app
	if a == nil {
		a, p.deleted = p.deleted, nil
	}
	if a == nil || !a.renews {
		return
	}
	if a.name != "" {
		m.statePart(p, a, partStatus, pick(m, "passing", "passing", "passing", "warning"))
		return
	}
	m.request(fmt.Sprintf("renewal of %s %+v", p.addr, *a), func(s *server) bool {
		_, _, err := s.registrations.Put(a.request(p.addr))
		s.waitSaved(p.addr)
		return err == nil || p.app == nil
	})
}

func (m *model) deregister(p *port, a *app, instance string) bool {
	return m.request(fmt.Sprintf("DELETE %s %s %q", p.addr, a.service, instance), func(s *server) bool {
		before := s.record(p.addr).Stamp
		_, outcome, err := s.registrations.End(regstore.Deregistration{
			Service: a.service, Addr: p.addr, Actor: p.addr.Addr().String(), Instance: instance,
		})
		if err != nil || outcome == regstore.NotRegistered {
			return false
		}
		p.add(s, before, s.record(p.addr).Stamp, false)
		s.waitSaved(p.addr)
		return true
	})
}

// override drains, excludes or undrains an endpoint with the edit that the HTTP API makes of such a patch.
func (m *model) override(tg *target) {
	state := pick(m, override.Drain, override.Drain, override.Exclude, "", "")
	m.request(fmt.Sprintf("PATCH %s %q", tg.key.Endpoint, state), func(s *server) bool {
		before := s.overrides.Newest(tg.key).Stamp
		_, _, err := s.overrides.Edit(override.Edit{
			Key:   tg.key,
			Actor: "alice",
			Change: func(current override.Override, exists bool) (override.Override, error) {
				if exists && current.State == state {
					return current, override.ErrUnchanged
				}
				return override.Override{State: state, Revoked: state == ""}, nil
			},
		})
		if err != nil {
			m.t.Fatal(err)
		}
		tg.add(s, before, s.overrides.Newest(tg.key).Stamp, true)
		tg.state = state
		return true
	})
}

// check compares the servers with each other and with the model.
func (m *model) check() {
	first := m.servers[0]
	for _, s := range m.servers[1:] {
		if s.registrations.Digest() != first.registrations.Digest() || s.overrides.Digest() != first.overrides.Digest() {
			m.t.Errorf("servers 0 and %d have different digests", s.index)
		}
		if !slices.EqualFunc(s.registrations.Members(), first.registrations.Members(), (*fleet.Member).Equal) {
			m.t.Errorf("servers 0 and %d have different members", s.index)
		}
	}
	for _, p := range m.ports {
		want := "nothing"
		if p.app != nil {
			want = fmt.Sprintf("%s with weight %d", p.app.service, p.app.weight)
		}
		m.compare(&p.durability, "the registration at "+p.addr.String(), want, func(s *server) string {
			r := s.record(p.addr)
			if !p.open && r.TTL != 0 { // Such a registration outlasts a closed port, and only the probes keep it out.
				return "nothing"
			}
			if member, err := r.Member(); err == nil && s.registrations.IsActive(member.Service, p.addr) {
				return fmt.Sprintf("%s with weight %d", member.Service, member.Endpoint.Weight)
			}
			return "nothing"
		})
		m.compareParts(p)
	}
	for _, tg := range m.targets {
		m.compare(&tg.durability, "the override of "+tg.key.Endpoint, string(tg.state), func(s *server) string {
			o, _ := s.overrides.Get(tg.key.ID())
			return string(o.State)
		})
	}
	m.noteCopies()
}

func (m *model) compare(d *durability, what, want string, got func(*server) string) {
	if d.lost {
		m.excused++
		return
	}
	m.checked++
	for _, s := range m.servers {
		if got := got(s); got != want {
			m.t.Errorf("server %d: %s is %q, want %q", s.index, what, got, want)
		}
	}
}
