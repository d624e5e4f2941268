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
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// gossipProfile has long timeouts, because all processes share the CPUs of one machine.
const gossipProfile = gossip.WAN

// machine simulates a machine with an agent, as an EDS server sees it: a member of the gossip pool that streams its
// table of endpoints through a tunnel on the server's gossip port.
type machine struct {
	net.Conn     // The tunnel to the EDS server.
	self, server fleet.Member
	gossip       netip.AddrPort
	list         *memberlist.Memberlist
	endpoints    []fleet.Member
	table        agentproto.Writer
	tableReader  io.Reader // Reads what is written to table.
	crashed      atomic.Bool
}

// joinMachine creates machine number i and joins it to the gossip pool. Each machine has a /24 of loopback addresses.
// Its agent uses the address that ends in .1, and its endpoints use the following ones.
func joinMachine(ctx context.Context, i int, o options) (*machine, error) {
	addrOf := func(host byte, port int) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 1 + byte(i/250), byte(i % 250), host}), uint16(port))
	}
	tableReader, tableWriter := io.Pipe()
	context.AfterFunc(ctx, func() { _ = tableWriter.Close() })
	m := &machine{
		gossip:      addrOf(1, gossip.DefaultPort),
		tableReader: tableReader,
		table:       agentproto.Writer{Out: tableWriter},
	}
	probeInterval := cmp.Or(o.probeInterval, agentproto.ProbeInterval(o.endpoints))
	for j := range o.endpoints {
		m.endpoints = append(m.endpoints, fleet.Member{
			Role:    fleet.RoleUpstream,
			Started: time.Now(),
			Version: fleet.FormatVersion,
			Service: serviceName((i*o.endpoints + j) % o.services),
			Endpoint: fleet.Endpoint{
				Addr:   addrOf(byte(2+j%250), firstAppPort+j/250),
				Weight: 1,
				Health: fleet.Healthy,
				Tags:   map[string]string{"machine": fmt.Sprint("machine-", i), "container": fmt.Sprint("container-", j)},
			},
			Probe: fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true, Interval: probeInterval},
		})
	}
	m.self = fleet.Member{
		ID:       uuid.New(),
		Role:     fleet.RoleAgent,
		Started:  time.Now(),
		Version:  fleet.FormatVersion,
		Revision: 1,
	}
	return m, m.joinPool()
}

// dial opens the tunnel to the EDS server. It returns m itself as the connection, so that a crash can suppress writes.
func (m *machine) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	bindAddr := netip.AddrPortFrom(m.gossip.Addr(), 0)
	// This pool is used only for the tunnel's handshake.
	pool, err := gossip.Start(gossip.Options{Member: m.self, Bind: bindAddr, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	defer pool.Close()
	for range 100 { // Retry, because the server limits concurrent handshakes.
		if m.Conn, err = pool.Tunnel(ctx, &m.server); err == nil || backoff.Sleep(ctx, 200*time.Millisecond) != nil {
			break
		}
	}
	return m, err
}

// joinPool starts the gossip member and finds the first EDS server. The member answers probes but initiates no gossip.
// A thousand active members would use all CPUs of the machine, and they cost an EDS server no more than any other
// member does, which `make bench BENCH=gossip` measures.
func (m *machine) joinPool() error {
	meta, err := fleet.Encode(m.self)
	if err != nil {
		return err
	}
	c := gossipProfile.Config()
	c.Name, c.Label, c.Delegate, c.LogOutput = m.self.ID.String(), gossip.DefaultFleet, metaDelegate{
		meta: meta,
	}, io.Discard
	c.BindAddr, c.BindPort, c.AdvertisePort = m.gossip.Addr().String(), gossip.DefaultPort, gossip.DefaultPort
	// Zero disables each of these periodic tasks.
	c.GossipInterval, c.ProbeInterval, c.PushPullInterval, c.RetransmitMult = 0, 0, 0, 0
	c.Alive = serversOnly{c.Name}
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
	return errors.New("the seed is not a member")
}

// serversOnly makes a member ignore all members except itself and the EDS servers, whose addresses are 127.0.0.x.
type serversOnly struct{ self string }

// NotifyAlive implements memberlist.AliveDelegate.
func (s serversOnly) NotifyAlive(n *memberlist.Node) error {
	if n.Name != s.self && n.Addr.To4()[1] != 0 {
		return errors.ErrUnsupported
	}
	return nil
}

// metaDelegate is a memberlist.Delegate that only provides metadata.
type metaDelegate struct{ meta []byte }

func (a metaDelegate) NodeMeta(int) []byte           { return a.meta }
func (metaDelegate) NotifyMsg([]byte)                {}
func (metaDelegate) GetBroadcasts(int, int) [][]byte { return nil }
func (metaDelegate) LocalState(bool) []byte          { return nil }
func (metaDelegate) MergeRemoteState([]byte, bool)   {}

// streamToServer sends the machine's endpoints to the EDS server and counts those that the server reports as served. It
// returns when the tunnel closes or ctx is done.
func (m *machine) streamToServer(ctx context.Context, served *atomic.Int64) error {
	tr := &http.Transport{Protocols: new(http.Protocols), DialContext: m.dial}
	tr.Protocols.SetUnencryptedHTTP2(true)
	url := fmt.Sprintf("http://eds%s?%s=/run/docker.sock&%s=%d",
		agentproto.Path, agentproto.ParamEngine, agentproto.ParamSession, time.Now().UnixNano())
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, m.tableReader)
	if err != nil {
		return err
	}
	resp, err := tr.RoundTrip(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	for j := range m.endpoints {
		err = cmp.Or(err, m.reportState(j, agentproto.Running))
	}
	if err := cmp.Or(err, m.table.Write(agentproto.Entry{State: agentproto.SnapshotEnd})); err != nil {
		return err
	}
	return cmp.Or(agentproto.Read(resp.Body, func(s agentproto.Reply) error {
		if s.Served {
			served.Add(1)
		}
		return nil
	}), io.EOF)
}

// reportState sends the state of endpoint j to the EDS server. The instance ID is as long as a real container's.
func (m *machine) reportState(j int, state agentproto.State) error {
	meta, err := fleet.Encode(m.endpoints[j])
	if err != nil {
		return err
	}
	return m.table.Write(agentproto.Entry{
		Addr:     m.endpoints[j].Endpoint.Addr,
		State:    state,
		Instance: fmt.Sprintf("%064x 2026-01-02T03:04:05.123456789Z", j),
		Meta:     meta,
	})
}

// Write implements net.Conn.
func (m *machine) Write(b []byte) (int, error) {
	if m.crashed.Load() {
		return len(b), nil
	}
	return m.Conn.Write(b)
}

// crash simulates a machine that has lost power. It stops writing to the tunnel, and its gossip port and application
// ports drop all packets instead of refusing connections.
func (m *machine) crash(ctx context.Context) error {
	m.crashed.Store(true)
	if err := m.list.Shutdown(); err != nil {
		return err
	}
	ports := []netip.AddrPort{m.gossip}
	for i := range m.endpoints {
		ports = append(ports, m.endpoints[i].Endpoint.Addr)
	}
	// A listener on a specific address takes precedence over the wildcard listener that serves all endpoints.
	for _, port := range ports {
		lis, err := (&net.ListenConfig{Control: dropAll}).Listen(ctx, "tcp4", port.String())
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = lis.Close() })
	}
	return nil
}
