package eds

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica/antientropy"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// Machines configures a fleet whose machines join by invitation.
type Machines struct {
	// Join gives the fleet a CA of its own, which is kept in DataDir. Its certificates lock the HTTP port and the gRPC port. The gossip key
	// and the key of the EDS servers are made, too, where none is given.
	Join bool

	// Here is called once the ports are open, with the address of the HTTP port and the token of an invitation for this machine, so that its
	// commands need no flags either. It ends with ctx. Nil: the machine has joined, or is not to.
	Here func(ctx context.Context, server, token string)

	Hosts []string // further IP addresses and names at which machines reach this server

	// What another EDS server has given to this one when it joined, for its first start: nil where there is none.
	Authority []byte
	Keys      []byte // a file of gossip keys

	// Known are the APIs of EDS servers that this machine knew last, ip:port. They are asked for newer gossip keys when gossip does not show
	// them: this server may have been off while the pool got another one.
	Known []string
}

// keyFileName is that of the gossip key in DataDir, where none is given.
const keyFileName = "gossip.key"

// openGate makes what is missing, and completes the options. It returns nil where machines do not join.
func openGate(opts *Options, db database.Transactor, self uuid.UUID, unreadable func(kind string)) (*joinserver.Gate, error) {
	if !opts.Machines.Join {
		return nil, nil
	}
	authority, err := joinserver.OpenAuthority(db, opts.Machines.Authority, hostsOf(*opts))
	if errors.Is(err, joinserver.ErrOtherFleet) {
		err = fmt.Errorf("%s is from another time: %w: name another folder, or move this one away", opterr.Name("DataDir"), err)
	}
	if err != nil {
		return nil, err
	}
	store, err := joinserver.NewStore(db, self, unreadable, opts.Logger)
	if err != nil {
		return nil, err
	}
	if opts.Trust.EDSKey == nil {
		opts.Trust.EDSKey = authority.Key()
	}
	if opts.KeyFile == "" && len(opts.Keys) == 0 {
		opts.KeyFile = filepath.Join(opts.DataDir, keyFileName)
		if err := makeKeyFile(opts.KeyFile, opts.Machines.Keys); err != nil {
			return nil, err
		}
	}
	return &joinserver.Gate{Authority: authority, Store: store}, nil
}

// hostsOf returns the addresses and names at which machines may reach an EDS server, for its certificate.
func hostsOf(o Options) []string {
	hosts := slices.DeleteFunc(slices.Concat(o.Machines.Hosts, o.Access.Hosts), func(name string) bool { return name == "*" })
	for _, addr := range []netip.AddrPort{o.HTTP, o.XDS, o.Gossip, o.Advertise} {
		ip := addr.Addr().Unmap().WithZone("")
		if !ip.IsValid() {
			continue
		}
		if !ip.IsUnspecified() {
			hosts = append(hosts, ip.String())
			continue
		}
		all, _ := net.InterfaceAddrs() // or none
		for _, a := range all {
			if own, ok := a.(*net.IPNet); ok {
				hosts = append(hosts, own.IP.String())
			}
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// makeKeyFile writes the keys that this server was given, or a new one, unless it has a file already.
func makeKeyFile(path string, given []byte) error {
	if given == nil {
		key, err := gossip.NewKey()
		if err != nil {
			return err
		}
		given = []byte(key + "\n")
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err == nil {
		_, err = f.Write(given)
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		return fmt.Errorf("make the gossip key: %w", err)
	}
	return nil
}

// openDoor returns where machines join, what runs for that, and what takes messages about machines from other servers. Without a gate there
// is nothing.
func openDoor(opts Options, gate *joinserver.Gate, here joinclient.Server, others *peers.Peers, pool *gossip.Pool) (*joinserver.Door, []part, func(from *fleet.Member, b []byte)) {
	if gate == nil {
		return nil, nil, func(*fleet.Member, []byte) {}
	}
	var public []string
	for _, key := range opts.Trust.edsKeys() {
		public = append(public, keyfile.EDSPublicLine(key))
	}
	door := joinserver.NewDoor(joinserver.Options{
		Gate: gate, Fleet: opts.Fleet, Keys: gossipKeys{opts.KeyFile}, EDSPublic: public, Known: opts.Machines.Known, Logger: opts.Logger,
		Servers: func() []joinclient.Server { return append([]joinclient.Server{here}, others.Reachable()...) },
	})
	sharer := antientropy.New(antientropy.Options[joinserver.Machine]{
		What: "machines", Self: gate.Store.Server(), Store: gate.Store, Encode: joinserver.Encode, Decode: joinserver.Decode, Send: antientropy.Beside(antientropy.Beside(pool.Share)), Logger: opts.Logger,
	})
	return door, []part{
		{name: "this machine", run: func(ctx context.Context) { inviteItself(ctx, opts, door) }}, // which waits until the port answers
		{name: "machines", run: door.Run},
		{name: "revoked machines", run: gate.Run},
		{name: "sharing machines", run: sharer.Run, follow: func(snap *registry.Snapshot) { sharer.Members(snap.Members) }},
	}, sharer.Receive
}

// inviteItself lets the machine of this server join.
func inviteItself(ctx context.Context, opts Options, door *joinserver.Door) {
	if opts.Machines.Here == nil {
		return
	}
	server := door.Servers()[0].HTTP
	at, _ := netip.ParseAddrPort(server) // none: no other machine reaches it, and Invite says so
	token, _, err := door.Invite(joinserver.Invitation{Role: joinclient.EDS, By: override.Itself, Most: 1, From: at.Addr()}, joinserver.EDSFor)
	if err != nil {
		opts.Logger.Warn("this machine has not joined its own fleet: its commands need --server, --ca and a certificate", "err", err)
		return
	}
	opts.Machines.Here(ctx, server, token)
}

// gossipKeys are those in the file that this member of the pool follows.
type gossipKeys struct{ file string }

// List implements joinserver.Keys.
func (k gossipKeys) List() ([]joinserver.Key, error) {
	keys, err := gossip.ReadKeyFile(k.file)
	list := make([]joinserver.Key, len(keys))
	for i, key := range keys {
		list[i] = joinserver.Key{Fingerprint: gossip.FingerprintOf(key).String(), Text: base64.StdEncoding.EncodeToString(key)}
	}
	return list, err
}

// New implements joinserver.Keys.
func (k gossipKeys) New() (joinserver.Key, error) {
	text, err := gossip.NewKey()
	if err != nil {
		return joinserver.Key{}, err
	}
	key, err := base64.StdEncoding.DecodeString(text)
	return joinserver.Key{Fingerprint: gossip.FingerprintOf(key).String(), Text: text}, err
}

// Replace implements joinserver.Keys.
func (k gossipKeys) Replace(keys ...string) error {
	list := make([][]byte, len(keys))
	for i, text := range keys {
		var err error
		if list[i], err = base64.StdEncoding.DecodeString(text); err != nil {
			return errors.New("a gossip key of another EDS server is not in base64") // without the key
		}
	}
	if len(list) == 0 {
		return errors.New("another EDS server has no gossip key")
	}
	return gossip.WriteKeyFile(k.file, list)
}
