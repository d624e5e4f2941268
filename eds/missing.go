package eds

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers/missing"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// fleetClients combines what this server knows about its xDS clients with what the other EDS servers know about theirs.
type fleetClients struct {
	*missing.Tracker
	ownFlags   status.ServerFlags
	local      *ledger.Ledger
	others     *peers.Peers
	components []component
}

func openFleetClients(base *baseParts, cluster *clusterParts, clients *ledger.Ledger) (*fleetClients, error) {
	store := checkpoint.NewCutOffClients(base.db, base.unreadableRecords.Add, base.opts.Logger)
	restored, err := store.Load()
	if err != nil {
		return nil, err
	}
	address := cluster.pool.Self().Gossip
	var nameOf func(netip.Addr) string
	if cluster.joinHandler != nil {
		nameOf = (&machineNames{list: cluster.joinHandler.Store.Machines}).lookup
	}
	clients.SetMachines(address.Addr(), nameOf)
	flags := status.ServerFlags{Address: address.String(), Started: base.self.Started, Values: base.opts.sharedFlags()}
	tracker := missing.New(missing.Options{
		Self:        base.self.ID,
		Members:     cluster.pool.Members,
		Ask:         cluster.pool.Ask,
		ListClients: cluster.otherServers.ListClients,
		Ledger:      clients,
		Flags:       flags.Values,
		Dismissed:   base.dismissals.Current,
		Save:        store.Update,
		Restored:    restored,
		Logger:      base.opts.Logger,
	})
	polls := peers.PollSync{Peers: cluster.otherServers, Ledger: clients}
	return &fleetClients{Tracker: tracker, ownFlags: flags, local: clients, others: cluster.otherServers, components: []component{
		{name: "missing clients on disk", run: store.Run},
		{name: "missing clients", run: tracker.Run, onPeerQuery: tracker.Answer},
		{name: "shared polls", run: polls.Run, onPeerQuery: polls.Answer},
	}}, nil
}

// ListElsewhere implements api.FleetClients.
func (c *fleetClients) ListElsewhere(ctx context.Context, query url.Values) ([]client.Follower, []string, error) {
	return c.others.Clients(ctx, query)
}

// HostName implements api.FleetClients.
func (c *fleetClients) HostName(node string, machine netip.Addr) string {
	return c.local.HostName(node, machine)
}

// GossipAddr implements api.FleetClients.
func (c *fleetClients) GossipAddr() string { return c.ownFlags.Address }

// allFlags returns the flags of all EDS servers, starting with this one.
func (c *fleetClients) allFlags() []status.ServerFlags {
	return append([]status.ServerFlags{c.ownFlags}, c.Flags()...)
}

// sharedFlags returns the settings that affect what xDS clients receive, and should therefore be the same on all EDS
// servers. Servers of different releases compare the values as text, so their format must not change.
func (o Options) sharedFlags() map[string]string {
	// A file may be at a different path on each machine, so only its presence is compared.
	presence := func(path string) string {
		if path == "" {
			return "not set"
		}
		return "set"
	}
	set := func(values []string) string {
		if len(values) == 0 {
			return "not set"
		}
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(values))), ",")
	}
	var subsets, networks []string
	for _, keys := range o.Subsets {
		subsets = append(subsets, strings.Join(slices.Sorted(slices.Values(keys)), "+"))
	}
	for _, network := range o.Trust.AllowAddresses {
		networks = append(networks, network.Masked().String())
	}
	guard := "off"
	if o.Guard >= 0 {
		guard = fmt.Sprint(o.Guard)
	}
	return map[string]string{
		"--allow-address":  set(networks),
		"--aperture":       fmt.Sprint(o.Aperture),
		"--believe-envoys": fmt.Sprint(o.BelieveEnvoys),
		"--forget":         o.Forget.String(),
		"--guard":          guard,
		"--guard-hold":     o.GuardHold.String(),
		"--lb-policy":      o.LBPolicy,
		"--lean-endpoints": fmt.Sprint(o.LeanEndpoints),
		"--max-endpoints":  fmt.Sprint(o.Trust.MaxEndpoints),
		"--max-services":   fmt.Sprint(o.Trust.MaxServices),
		"--near":           o.Near,
		"--reserved-names": set(o.Trust.Reserved),
		"--route-policy":   presence(o.Trust.RoutePolicy),
		"--service-keys":   presence(o.Trust.ServiceKeys),
		"--subset-keys":    set(subsets),
		"--xds-policy":     presence(o.Access.Policy),
	}
}

// machineNameTTL is how long the index of machine names is reused. Thousands of streams can open within a second.
const machineNameTTL = time.Second

// machineNames finds the machine that joined the fleet from an address. It is safe for concurrent use.
type machineNames struct {
	list func() []joinserver.Machine

	mu      sync.Mutex
	byAddr  map[netip.Addr]string
	builtAt time.Time
}

// lookup returns "" if no machine has the address, or if several share it.
func (n *machineNames) lookup(addr netip.Addr) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.builtAt) >= machineNameTTL {
		n.byAddr, n.builtAt = make(map[netip.Addr]string), time.Now()
		for _, m := range n.list() {
			if !m.RevokedAt.IsZero() {
				continue
			}
			if name, taken := n.byAddr[m.Address]; taken && name != m.Name {
				m.Name = ""
			}
			n.byAddr[m.Address] = m.Name
		}
	}
	return n.byAddr[addr]
}
