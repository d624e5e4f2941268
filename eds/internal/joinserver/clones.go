package joinserver

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// sightingTTL is how long a renewal counts as evidence that its sender exists. The packages' timer renews at least
	// every 90 seconds.
	sightingTTL = 3 * time.Minute
	// minSwitchBacks is how many times a key's renewals must switch back to an earlier sender before the key is considered
	// shared. If a machine only changes its address, they never switch back. If it later gets its old address again,
	// they switch back once.
	minSwitchBacks     = 3
	maxSightingsPerKey = 8
)

// Clone describes a machine key that is in use on several machines at once.
type Clone struct {
	Name      string
	Addresses []netip.Addr // Where the renewals come from, sorted.
	Since     time.Time
}

// sighting is the latest renewal from one sender.
type sighting struct {
	from     netip.Addr
	reported string // The addresses in the request, or "" if it has none.
	at       time.Time
}

// isSameSender reports whether two renewals can have come from one machine. Behind a NAT gateway with a pool of
// addresses, the source address changes while the reported addresses do not.
func (s sighting) isSameSender(other sighting) bool {
	reportsSameAddresses := s.reported != "" && s.reported == other.reported
	return s.from == other.from || reportsSameAddresses
}

// keyUsage is the recent history of one machine key.
type keyUsage struct {
	name        string
	sightings   []sighting // One entry per sender, with the most recent last.
	switchBacks int        // How many times the renewals have switched back to an earlier sender.
	since       time.Time  // When switchBacks reached minSwitchBacks.
}

// expire drops the senders that have stopped renewing.
func (u *keyUsage) expire(now time.Time) {
	u.sightings = slices.DeleteFunc(u.sightings, func(s sighting) bool { return now.Sub(s.at) > sightingTTL })
	if len(u.sightings) < 2 {
		u.switchBacks = 0
	}
}

// cloneDetector finds keys whose renewals alternate between machines, as they do after a virtual machine has been
// cloned. It only knows the renewals that this server receives. Its zero value is ready for concurrent use.
type cloneDetector struct {
	mu     sync.Mutex
	byKey  map[string]*keyUsage
	shared map[string]*keyUsage // The entries of byKey that have reached minSwitchBacks.
}

// observe records a renewal by m, with its source address and the addresses that it reported.
func (d *cloneDetector) observe(m Machine, from netip.Addr, reported []string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byKey == nil {
		d.byKey = make(map[string]*keyUsage)
		d.shared = make(map[string]*keyUsage)
	}
	u := d.byKey[m.Key]
	if u == nil {
		if len(d.byKey) >= maxMachines {
			maps.DeleteFunc(d.byKey, func(_ string, u *keyUsage) bool {
				u.expire(now)
				return len(u.sightings) == 0
			})
		}
		if len(d.byKey) >= maxMachines {
			return
		}
		u = &keyUsage{name: m.Name}
		d.byKey[m.Key] = u
	}
	u.expire(now)
	s := sighting{from: from, reported: joinAddresses(parseAddresses(reported)), at: now}
	if slices.ContainsFunc(u.sightings, s.isSameSender) {
		hasSwitchedBack := !s.isSameSender(u.sightings[len(u.sightings)-1])
		if hasSwitchedBack {
			u.switchBacks++
			if u.switchBacks == minSwitchBacks {
				u.since = now
				d.shared[m.Key] = u
			}
		}
		u.sightings = slices.DeleteFunc(u.sightings, s.isSameSender)
	}
	// If there are too many senders, the oldest ones stay, so that a switch back to one of them is still detected.
	u.sightings = append(u.sightings[:min(len(u.sightings), maxSightingsPerKey-1)], s)
}

func joinAddresses(addrs []netip.Addr) string {
	var b strings.Builder
	for _, addr := range addrs {
		b.WriteString(addr.String())
		b.WriteByte(' ')
	}
	return b.String()
}

// clones returns the keys that are shared at now, sorted by name.
func (d *cloneDetector) clones(now time.Time) (list []Clone) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for key, u := range d.shared {
		u.expire(now)
		if u.switchBacks < minSwitchBacks {
			delete(d.shared, key)
			continue
		}
		c := Clone{Name: u.name, Since: u.since}
		for _, s := range u.sightings {
			c.Addresses = append(c.Addresses, s.from)
		}
		slices.SortFunc(c.Addresses, netip.Addr.Compare)
		list = append(list, c)
	}
	slices.SortFunc(list, func(a, b Clone) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// Clones returns the machines whose key is in use on several machines at once. h may be nil.
func (h *Handler) Clones(now time.Time) []Clone {
	if h == nil {
		return nil
	}
	return h.clones.clones(now)
}
