package gossip

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net/netip"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/link"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// Default values for [Options].
const (
	DefaultFleet = "rollcall"
	DefaultPort  = 7946 // Used for a seed that has no port.

	DefaultForget = time.Hour
)

// Options configures a [Pool]. Member and Bind are required.
type Options struct {
	// Member is the metadata that this process announces. Its ID is the memberlist name and must be new on every start,
	// because memberlist ignores a process that restarts under a name it still considers alive at another address.
	// Revisions count up from Member.Revision, or from 1 if that is zero.
	Member fleet.Member

	// Fleet is the name of the fleet, at most 255 bytes long. Every packet is labelled with it, and members with a
	// different name cannot join. The default is [DefaultFleet].
	Fleet string

	Bind netip.AddrPort // Bind is the address to listen on, for both TCP and UDP. Port 0 picks a free port.
	// Advertise is the address at which other members reach this process. The default is Bind, and port 0 means the
	// bound port.
	Advertise netip.AddrPort

	// Seeds are the members to join through, written as host, host:port, ip, ip:port or [ip6]:port. They are retried
	// for as long as the pool is open, and host names are resolved again for each round of attempts.
	Seeds []string

	// Remembered lists the addresses of members known from before a restart. They are tried like seeds, but only until
	// the first other member is found.
	Remembered []netip.AddrPort

	// Keys are the gossip encryption keys, each 16, 24 or 32 bytes long. The first is used to encrypt, and all are used
	// to decrypt. If there are no keys and no KeyFile, gossip is not encrypted.
	Keys [][]byte

	// Shared is called with the data that another EDS server sent with [Pool.Share]. It may be called from several
	// goroutines at once and must not block. It may retain b. If Shared is nil, such data is dropped.
	Shared func(from *fleet.Member, b []byte)

	// Answer responds to a question that another EDS server sent with [Pool.Ask]. Each call runs in its own goroutine
	// and may block. ctx is cancelled when the pool shuts down. If Answer is nil, questions are ignored.
	Answer func(ctx context.Context, question []byte) []byte

	// KeyFile is the path of a file of gossip keys. It supplies the initial keys if Keys is empty. The pool reloads the
	// file when it changes, and rewrites it when the keys are rotated. Without a key file, a restart restores the old
	// keys.
	KeyFile string

	// SigningKey signs this member's announcements. An upstream uses its service's key. An EDS server uses the EDS
	// servers' key, and also signs its direct messages with it. If SigningKey is nil, nothing is signed.
	SigningKey ed25519.PrivateKey

	// EDSKeys are the public keys of the EDS servers. If set, a member needs a signature by one of them to be
	// recognised as an EDS server or to send messages that only EDS servers may send. If empty, every member is
	// trusted.
	EDSKeys []ed25519.PublicKey

	// EDSKeyFile is the path of a file with the public keys of the EDS servers, as "rollcall keygen eds" writes it. The
	// pool reloads the file when it changes. Its keys replace EDSKeys, which apply only until the file can be read.
	EDSKeyFile string
	fileKeys   *reload.Value[[]ed25519.PublicKey] // The keys in EDSKeyFile. Nil if there is no such file.

	Bounds // Bounds limits the members and connections that this process accepts.

	Profile Profile // Profile selects the gossip timers. The default is [LAN].

	// Forget is how long [Pool.Members] keeps listing a member after it left or died. The default is [DefaultForget].
	Forget time.Duration

	// Undecryptable, if not nil, is called with the sender of each message that has this fleet's name but that no key
	// decrypts. It must not block.
	Undecryptable func(from netip.Addr)

	// Panicked, if not nil, is called for each recovered panic that a message caused.
	Panicked func(where string)
	Logger   *slog.Logger // Logger receives the pool's logs. The default is [slog.Default].
	// Transport replaces the network, for example in tests. By default the pool opens TCP and UDP sockets on Bind.
	Transport memberlist.Transport
}

// Check validates the options, ignoring Member, and returns an error if [Start] would reject them.
func (o Options) Check() error {
	o.Member = fleet.Member{
		ID:      uuid.New(),
		Role:    fleet.RoleEDS,
		Started: time.Now(),
		Version: fleet.FormatVersion,
	}
	if _, err := o.prepare(); err != nil {
		return err
	}
	_, err := o.checkSeeds()
	return err
}

// prepare validates o, fills in defaults, and returns the initial metadata.
func (o *Options) prepare() ([]byte, error) {
	if o.Fleet == "" {
		o.Fleet = DefaultFleet
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	o.Forget = cmp.Or(o.Forget, DefaultForget)
	if o.Member.ID == uuid.Nil {
		return nil, errors.New("member has no id")
	}
	o.Member.Revision = max(o.Member.Revision, 1)
	if len(o.Fleet) > memberlist.LabelMaxSize {
		return nil, fmt.Errorf("fleet name is %d bytes long, at most %d are allowed",
			len(o.Fleet), memberlist.LabelMaxSize)
	}
	var err error
	if len(o.Keys) == 0 && o.KeyFile != "" {
		if o.Keys, err = ReadKeyFile(o.KeyFile); err != nil {
			return nil, err
		}
	}
	for i, k := range o.Keys {
		if err := memberlist.ValidateKey(k); err != nil {
			return nil, fmt.Errorf("key %d is %d bytes long: want 16, 24 or 32", i+1, len(k))
		}
	}
	if err := o.checkAddresses(); err != nil {
		return nil, err
	}
	if o.Profile, err = ParseProfile(string(o.Profile)); err != nil {
		return nil, err
	}
	if err := o.Bounds.prepare(); err != nil {
		return nil, err
	}
	return o.encode(o.Member)
}

// checkAddresses rejects addresses at which other members could not reach this process.
func (o *Options) checkAddresses() error {
	if !o.Bind.IsValid() {
		return opterr.Errorf("no address to listen on: set %s to an IP:PORT", opterr.Name("Bind"))
	}
	name, addr := o.publicAddr()
	if addr.Addr().IsUnspecified() {
		return opterr.Errorf("%s %s means every interface, which other members cannot reach: "+
			"set %s to the address that they can reach, or %s to listen only on that address",
			name, addr, opterr.Name("Advertise"), opterr.Name("Bind"))
	}
	port := addr.Port()
	if port == 0 {
		port = DefaultPort // This is a placeholder, because the real port is not known until the socket is bound.
	}
	if err := fleet.CheckAddr(netip.AddrPortFrom(addr.Addr(), port)); err != nil {
		return opterr.Errorf("%s %s: %w", name, addr, err)
	}
	return nil
}

// createMemberlist opens the transport and starts memberlist for p.
func (o *Options) createMemberlist(p *Pool, logger *log.Logger) (*memberlist.Memberlist, error) {
	port, transport := o.Bind.Port(), o.Transport
	if transport == nil {
		s, err := listen(p.ctx, o.Bind, logger)
		if err != nil {
			return nil, err
		}
		port, transport = s.port(), s
	}
	p.transport = transport
	conf := o.Profile.Config()
	conf.Name = p.id.String()
	conf.Label = o.Fleet
	conf.Logger = logger
	conf.Delegate, conf.Events, conf.Conflict, conf.Alive = p.delegate, p.members, p.members, p.members
	p.probeTimeout = conf.ProbeTimeout
	advertise := o.advertiseAddr(port)
	conf.CIDRsAllowed = o.cidrs(advertise.Addr())
	conf.AdvertiseAddr, conf.AdvertisePort = advertise.Addr().String(), int(advertise.Port())
	var err error
	if len(o.Keys) > 0 {
		conf.Keyring, err = memberlist.NewKeyring(o.Keys, o.Keys[0])
	}
	p.keyring = newKeyring(conf.Keyring, o.KeyFile, o.Logger)
	p.links = newLinkTable(o.linkIdentity(conf.Keyring))
	p.mux = newStreamMux(transport, streamMuxOptions{
		onLink:   p.acceptLink,
		onTunnel: p.acceptTunnel,
		onReject: func() { p.rejections.connections.Add(1) },
		log:      o.Logger,
		maxConns: o.MaxConnections,
		maxBytes: o.MaxBytes,
	})
	conf.Transport = p.mux
	if o.Member.Role != fleet.RoleEDS { // The servers are too few to sustain a storm, and must notice deaths promptly.
		p.backoff.install(conf)
	}
	var list *memberlist.Memberlist
	if err == nil {
		list, err = memberlist.Create(conf)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start gossip on %s: %w", o.Bind, err), p.mux.Shutdown())
	}
	return list, nil
}

// linkIdentity returns the identity that this process uses in link and tunnel handshakes.
func (o *Options) linkIdentity(ring *memberlist.Keyring) link.Identity {
	i := link.Identity{
		Fleet:       o.Fleet,
		ID:          o.Member.ID,
		TrustedKeys: o.trustedKeys(),
		Keys: func() [][]byte {
			if ring == nil {
				return nil
			}
			return ring.GetKeys()
		},
	}
	if o.Member.Role == fleet.RoleEDS {
		i.SigningKey = o.SigningKey
	}
	return i
}

// advertiseAddr returns the address to announce, given the port that was bound.
func (o *Options) advertiseAddr(port uint16) netip.AddrPort {
	_, addr := o.publicAddr()
	if addr.Port() == 0 {
		addr = netip.AddrPortFrom(addr.Addr(), port)
	}
	return addr
}
