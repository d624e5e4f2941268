package gossip

import (
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// Bounds limits which members this process accepts into its view of the pool, and how many resources their connections
// may use.
type Bounds struct {
	// AllowCIDRs lists the networks that members may gossip from. If it is empty, any address is allowed.
	AllowCIDRs []netip.Prefix

	// MaxMembers limits the number of live members, and also the number of new members accepted per minute.
	// MaxMembersPerAddr limits the live members that gossip from one IP address. Zero selects the defaults, 10,000 and
	// 1,000.
	MaxMembers, MaxMembersPerAddr int

	// MaxConnections limits the open connections to the gossip port, not counting links. MaxBytes limits the total size
	// of the messages being read from them at once, and should be at least 21 MiB so that the largest message fits.
	// Connections over either limit wait for up to 10 s and are then closed. One IP address may use at most a quarter of
	// each, unless it is a loopback address. Zero selects the defaults, 512 and 64 MiB.
	MaxConnections int
	MaxBytes       int64
}

// WithDefaults returns b with the defaults in place of zero values.
func (b Bounds) WithDefaults() Bounds {
	b.MaxMembers = cmp.Or(b.MaxMembers, 10_000)
	b.MaxMembersPerAddr = cmp.Or(b.MaxMembersPerAddr, 1_000)
	b.MaxConnections = cmp.Or(b.MaxConnections, 512)
	b.MaxBytes = cmp.Or(b.MaxBytes, 64<<20)
	return b
}

func (b *Bounds) prepare() error {
	if b.MaxMembers < 0 || b.MaxMembersPerAddr < 0 || b.MaxConnections < 0 {
		return errors.New("a limit on members or connections is negative")
	}
	*b = b.WithDefaults()
	if b.MaxBytes < maxStreamSize {
		return fmt.Errorf("the limit on gossip being read at once is %d bytes: set it to at least %d, "+
			"the size of the largest message", b.MaxBytes, maxStreamSize)
	}
	for _, p := range b.AllowCIDRs {
		if !p.IsValid() {
			return errors.New("one of the allowed gossip networks is invalid")
		}
	}
	return nil
}

// cidrs returns the allowed networks plus this member's own address, in the form that memberlist expects. A nil result
// allows all addresses.
func (b *Bounds) cidrs(self netip.Addr) []net.IPNet {
	if len(b.AllowCIDRs) == 0 {
		return nil
	}
	var nets []net.IPNet
	for _, p := range append([]netip.Prefix{netip.PrefixFrom(self, self.BitLen())}, b.AllowCIDRs...) {
		p = p.Masked()
		nets = append(nets, net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())})
	}
	return nets
}

// rejectionCounters counts rejections since startup. See [Refused] for the meaning of each counter.
type rejectionCounters struct {
	conflicts, forged, outsideCIDRs, overMaxMembers, overMaxPerAddr, overJoinRate, connections atomic.Uint64
}

// Refused counts what this member has rejected since it started.
type Refused struct {
	Conflicts   uint64 // Claims of an ID that another member already has.
	Forged      uint64 // Messages and members without a required signature, and replayed messages.
	Strangers   uint64 // Gossip that was ignored because the member's address is outside Bounds.AllowCIDRs.
	Crowded     uint64 // Members that were rejected because the pool already had Bounds.MaxMembers.
	CrowdedAddr uint64 // Members that were rejected because their address already had Bounds.MaxMembersPerAddr.
	Hurried     uint64 // New members that were rejected because too many had joined within a minute.
	Connections uint64 // Connections over Bounds.MaxConnections or Bounds.MaxBytes.
}

// Refused returns the current rejection counts. It is safe for concurrent use.
func (p *Pool) Refused() Refused {
	c := p.rejections
	return Refused{
		c.conflicts.Load(), c.forged.Load(), c.outsideCIDRs.Load(), c.overMaxMembers.Load(),
		c.overMaxPerAddr.Load(), c.overJoinRate.Load(), c.connections.Load(),
	}
}

// admission holds the limits and keys that decide which members the memberTable accepts. It protects this process from
// a flood of invented members, and from members that falsely claim to be EDS servers.
type admission struct {
	Bounds
	fleet      string
	edsKeys    func() []ed25519.PublicKey
	rejections *rejectionCounters

	// Token bucket that rate-limits new members. It is guarded by memberTable.mu.
	joinTokens float64 // Number of new members that may join right now.
	refilledAt time.Time
}

func (o *Options) admission(c *rejectionCounters) admission {
	return admission{
		Bounds:     o.Bounds,
		fleet:      o.Fleet,
		edsKeys:    o.trustedKeys(),
		rejections: c,
		joinTokens: float64(o.MaxMembers),
		refilledAt: time.Now(),
	}
}

// verifyRole returns an error if m claims to be an EDS server but lacks the required signature.
func (a *admission) verifyRole(m fleet.Member) error {
	if m.Role != fleet.RoleEDS {
		return nil
	}
	if keys := a.edsKeys(); len(keys) > 0 && !fleet.Verify(a.fleet, m, keys) {
		a.rejections.forged.Add(1)
		return errUnsignedServer
	}
	return nil
}

// allowsAddr reports whether members may gossip from addr.
func (b *Bounds) allowsAddr(addr netip.Addr) bool {
	return len(b.AllowCIDRs) == 0 ||
		slices.ContainsFunc(b.AllowCIDRs, func(p netip.Prefix) bool { return p.Contains(addr) })
}

var (
	_ memberlist.AliveDelegate = (*memberTable)(nil)

	errUnsignedServer = errors.New(
		"it claims to be an EDS server but is not signed with the EDS servers' key: see --eds-key and --eds-pub")
	errAddrNotAllowed       = errors.New("its address is outside the networks in --allow-cidr")
	errTooManyMembers       = errors.New("the pool has reached --max-members")
	errTooManyMembersAtAddr = errors.New("its address has reached --max-members-per-address")
	errJoinRateExceeded     = errors.New("more members joined within a minute than --max-members allows")
)

// NotifyAlive implements memberlist.AliveDelegate. memberlist calls it, under its write lock, before it accepts that a
// member is alive. Returning an error rejects the member.
func (ms *memberTable) NotifyAlive(n *memberlist.Node) error {
	if n.Name == ms.selfName {
		return nil
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	addr := nodeAddr(n).Addr()
	addrGroup := fleet.Party(addr)
	if !ms.allowsAddr(addr) {
		ms.rejections.outsideCIDRs.Add(1)
		return errAddrNotAllowed
	}
	old := ms.byName[n.Name]
	if old != nil && old.Liveness == fleet.Alive {
		return nil
	}
	switch {
	case len(ms.byName)-ms.departed >= ms.MaxMembers:
		ms.rejections.overMaxMembers.Add(1)
		return errTooManyMembers
	case ms.perAddr[addrGroup] >= ms.MaxMembersPerAddr:
		ms.rejections.overMaxPerAddr.Add(1)
		return errTooManyMembersAtAddr
	case old == nil && !ms.takeJoinToken(time.Now()):
		// Stale gossip about known members is frequent, so only new members use a token.
		ms.rejections.overJoinRate.Add(1)
		return errJoinRateExceeded
	}
	return nil
}

// takeJoinToken reports whether the rate limit allows one more new member now. The limit caps the memory that
// memberlist retains for members that joined and left again. The caller must hold mu.
func (ms *memberTable) takeJoinToken(now time.Time) bool {
	capacity := float64(ms.MaxMembers)
	ms.joinTokens = min(capacity, ms.joinTokens+now.Sub(ms.refilledAt).Minutes()*capacity)
	ms.refilledAt = now
	if ms.joinTokens < 1 {
		return false
	}
	ms.joinTokens--
	return true
}

// encode returns m's metadata, signed if there is a signing key. It rejects metadata that leaves no room for later
// states, such as draining.
func (o *Options) encode(m fleet.Member) ([]byte, error) {
	if err := fleet.CheckRoom(m, o.SigningKey != nil); err != nil {
		return nil, err
	}
	if o.SigningKey == nil {
		return fleet.Encode(m)
	}
	m, err := fleet.Sign(o.Fleet, m, o.SigningKey)
	if err != nil {
		return nil, err
	}
	return fleet.Encode(m)
}

// envelopes returns the signer and verifier for this member's direct messages.
func (o *Options) envelopes() *message.Envelopes {
	e := &message.Envelopes{Fleet: o.Fleet, Self: o.Member.ID, TrustedKeys: o.trustedKeys()}
	if o.Member.Role == fleet.RoleEDS {
		e.SigningKey = o.SigningKey
	}
	return e
}
