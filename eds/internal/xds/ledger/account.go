package ledger

import (
	"net/netip"
	"sync/atomic"
	"time"
	"unique"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Account is the ledger's record of one client, which is either a gRPC stream or a node that polls over REST.
type Account struct {
	Transport string     // Transport is one of the Transport constants.
	from      netip.Addr // The address that the per-address limits apply to.
	Acks      Acks
	All       atomic.Bool // AllClusters is true if the client subscribes to the clusters of all services.
	Program   atomic.Bool // Proxyless is true for a proxyless gRPC application.
	// NoPanic is true if the client's clusters have panic mode disabled, and so never use unhealthy endpoints.
	NoPanic atomic.Bool
	// Barred is true if the client's polls are rejected, so that it cannot acknowledge anything.
	Barred atomic.Bool
	// Redirected is true if this server closed the stream to make the client use another server.
	SentAway  atomic.Bool
	connected time.Time // Immutable.

	// The remaining fields are guarded by Ledger.mu.
	node     string
	place    unique.Handle[fleet.Locality] // Zero if the client has not reported its locality.
	peer     string
	seen     time.Time
	interval time.Duration // Generous estimate of the time between polls. Zero for a stream.
	held     int           // Number of long polls in progress.
	heard    bool          // True once the client has sent a request, which makes node known.
	broke    time.Time     // When the stream broke. Zero while it is open.
	refused  bool          // True if the client has ever sent a NACK.
	expired  time.Time     // When the client's certificate expired.
}

func (l *Ledger) account(transport string, from netip.Addr, peer string, now time.Time) *Account {
	c := &Account{Acks: Acks{most: l.names, removals: &l.removals, changes: l.changes}, Transport: transport, from: from, peer: peer, connected: now, seen: now}
	c.Acks.client = c
	return c
}

// From returns the client's machine, as identified by fleet.Party.
func (c *Account) From() netip.Addr { return c.from }

// SetLocality records where a client runs.
func (l *Ledger) Locate(c *Account, at fleet.Locality) {
	if at == (fleet.Locality{}) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	c.place = unique.Make(at)
}

// locality returns where c runs. The caller must hold Ledger.mu.
func (c *Account) locality() (at fleet.Locality) {
	if c.place != (unique.Handle[fleet.Locality]{}) {
		at = c.place.Value()
	}
	return at
}
