package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// profile is patient: all processes share the processors of one machine.
const profile = gossip.WAN

// machine is what EDS servers see of one: a member of the pool, and a table in a tunnel.
type machine struct {
	net.Conn     // the tunnel
	self, server fleet.Member
	gossip       netip.AddrPort
	list         *memberlist.Memberlist
	endpoints    []fleet.Member
	table        agentproto.Writer
	lines        io.Reader // of table
	crashed      atomic.Bool
}

// join has the i-th machine join the pool.
func join(ctx context.Context, i int, o options) (*machine, error) {
	at := func(host byte, port int) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 1 + byte(i/250), byte(i % 250), host}), uint16(port))
	}
	lines, to := io.Pipe()
	context.AfterFunc(ctx, func() { _ = to.Close() })
	m := &machine{gossip: at(1, gossip.DefaultPort), lines: lines, table: agentproto.Writer{To: to}}
	for j := range o.endpoints {
		m.endpoints = append(m.endpoints, fleet.Member{
			Role: fleet.RoleUpstream, Started: time.Now(), Version: fleet.FormatVersion, Service: nameOf((i*o.endpoints + j) % o.services),
			Endpoint: fleet.Endpoint{
				Addr: at(byte(2+j%250), port+j/250), Weight: 1, Health: fleet.Healthy,
				Tags: map[string]string{"machine": fmt.Sprint("machine-", i), "container": fmt.Sprint("container-", j)},
			},
			Probe: fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true, Interval: agentproto.ProbeInterval(o.endpoints)},
		})
	}
	m.self = fleet.Member{ID: uuid.New(), Role: fleet.RoleAgent, Started: time.Now(), Version: fleet.FormatVersion, Revision: 1}
	return m, m.enter()
}

// dial opens the tunnel, which is m from then on.
func (m *machine) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	here := netip.AddrPortFrom(m.gossip.Addr(), 0)
	pool, err := gossip.Start(gossip.Options{Member: m.self, Bind: here, Logger: slog.New(slog.DiscardHandler)}) // for its handshake alone
	if err != nil {
		return nil, err
	}
	defer pool.Close()
	for range 100 { // it takes so many handshakes at a time
		if m.Conn, err = pool.Tunnel(ctx, &m.server); err == nil || sleep(ctx, 200*time.Millisecond) != nil {
			break
		}
	}
	return m, err
}

// enter starts the member, and finds the first EDS server. It answers probes, and starts nothing: a thousand members that
// gossip take all processors of one machine, and cost an EDS server no more than any other member (make bench-gossip).
func (m *machine) enter() error {
	meta, err := fleet.Encode(m.self)
	if err != nil {
		return err
	}
	c := profile.Config()
	c.Name, c.Label, c.Delegate, c.LogOutput = m.self.ID.String(), gossip.DefaultFleet, announces{meta: meta}, io.Discard
	c.BindAddr, c.BindPort, c.AdvertisePort = m.gossip.Addr().String(), gossip.DefaultPort, gossip.DefaultPort
	c.GossipInterval, c.ProbeInterval, c.PushPullInterval, c.RetransmitMult = 0, 0, 0, 0
	c.Alive = servers{c.Name}
	if m.list, err = memberlist.Create(c); err != nil {
		return err
	}
	if _, err := m.list.Join([]string{seed}); err != nil {
		return err
	}
	for _, n := range m.list.Members() {
		if n.Address() == seed {
			m.server.Gossip = netip.MustParseAddrPort(seed)
			m.server.ID, err = uuid.Parse(n.Name)
			return err
		}
	}
	return errors.New("the seed is no member")
}

// servers has a member know itself and the EDS servers alone.
type servers struct{ self string }

// NotifyAlive implements memberlist.AliveDelegate.
func (s servers) NotifyAlive(n *memberlist.Node) error {
	if n.Name != s.self && n.Addr.To4()[1] != 0 {
		return errors.ErrUnsupported
	}
	return nil
}

// announces is a memberlist.Delegate that has nothing but metadata.
type announces struct{ meta []byte }

func (a announces) NodeMeta(int) []byte           { return a.meta }
func (announces) NotifyMsg([]byte)                {}
func (announces) GetBroadcasts(int, int) [][]byte { return nil }
func (announces) LocalState(bool) []byte          { return nil }
func (announces) MergeRemoteState([]byte, bool)   {}

// speak sends the table, and counts the endpoints that are served, until the tunnel or ctx ends.
func (m *machine) speak(ctx context.Context, served *atomic.Int64) error {
	tr := &http.Transport{Protocols: new(http.Protocols), DialContext: m.dial}
	tr.Protocols.SetUnencryptedHTTP2(true)
	url := fmt.Sprintf("http://eds%s?%s=/run/docker.sock&%s=%d", agentproto.Path, agentproto.ParamEngine, agentproto.ParamSession, time.Now().UnixNano())
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, m.lines)
	if err != nil {
		return err
	}
	answer, err := tr.RoundTrip(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	for j := range m.endpoints {
		err = cmp.Or(err, m.say(j, agentproto.Running))
	}
	if err := cmp.Or(err, m.table.Write(agentproto.Entry{State: agentproto.SnapshotEnd})); err != nil {
		return err
	}
	return cmp.Or(agentproto.Read(answer.Body, func(s agentproto.Reply) error {
		if s.Served {
			served.Add(1)
		}
		return nil
	}), io.EOF)
}

// say says how the j-th endpoint is. Its instance is as long as that of a container.
func (m *machine) say(j int, state agentproto.State) error {
	meta, err := fleet.Encode(m.endpoints[j])
	if err != nil {
		return err
	}
	return m.table.Write(agentproto.Entry{Addr: m.endpoints[j].Endpoint.Addr, State: state, Instance: fmt.Sprintf("%064x 2026-01-02T03:04:05.123456789Z", j), Meta: meta})
}

// Write implements net.Conn.
func (m *machine) Write(b []byte) (int, error) {
	if m.crashed.Load() {
		return len(b), nil
	}
	return m.Conn.Write(b)
}

// crash has the machine say nothing any more, not even that its gossip port is closed. The ports of its programs drop all packets, too.
func (m *machine) crash(ctx context.Context) error {
	m.crashed.Store(true)
	if err := m.list.Shutdown(); err != nil {
		return err
	}
	ports := []netip.AddrPort{m.gossip}
	for i := range m.endpoints {
		ports = append(ports, m.endpoints[i].Endpoint.Addr)
	}
	for _, port := range ports { // a listener at the address itself comes before that of all programs
		lis, err := (&net.ListenConfig{Control: dropAll}).Listen(ctx, "tcp4", port.String())
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = lis.Close() })
	}
	return nil
}
