package joinserver

import (
	"net/netip"
	"slices"
)

// A server that was off while the gossip key was rotated can rejoin only by asking another server's API for the key. Its
// machine learns those addresses only when it renews, so the server also saves each one as soon as it sees it.

// recordPeer saves the API address of another EDS server, keeping only the newest maxKnownPeers.
func (s *Store) recordPeer(api string) error {
	s.lockForChange()
	defer s.unlockAfterChange()
	if slices.Contains(s.sync.Peers, api) {
		return nil
	}
	s.sync.Peers = append(s.sync.Peers, api)
	s.sync.Peers = s.sync.Peers[max(0, len(s.sync.Peers)-maxKnownPeers):]
	return s.saveSyncState()
}

// seenPeers returns the saved API addresses at which a machine of the fleet may still run an EDS server.
func (s *Store) seenPeers() []string {
	machines := s.Roster().serverAddresses()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.sync.Peers), func(api string) bool {
		addr, err := netip.ParseAddrPort(api)
		return err != nil || !slices.Contains(machines, addr.Addr())
	})
}

// serversKnownAtStart returns the API addresses to sync with before gossip has found any. It may include this server's.
func (h *Handler) serversKnownAtStart() []string {
	apis := slices.Concat(h.RememberedServers, h.Store.seenPeers())
	slices.Sort(apis)
	return slices.Compact(apis)
}
