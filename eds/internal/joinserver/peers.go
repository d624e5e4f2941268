package joinserver

import (
	"context"
	"crypto/tls"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// This file lists the other EDS servers, and connects to them.
//
// A server that was off while the gossip key was rotated can rejoin only by asking another server's API for the key. Its
// machine learns those addresses only when it renews, so the server also saves each one as soon as it sees it.

// recordPeer saves the API address of another EDS server, keeping only the newest maxKnownPeers.
func (s *Store) recordPeer(api string) error {
	s.lockForChange()
	defer s.unlockAfterChange()
	if slices.Contains(s.syncState.Peers, api) {
		return nil
	}
	s.syncState.Peers = append(s.syncState.Peers, api)
	s.syncState.Peers = s.syncState.Peers[max(0, len(s.syncState.Peers)-maxKnownPeers):]
	return s.saveSyncState()
}

// seenPeers returns the saved API addresses at which a machine of the fleet may still run an EDS server.
func (s *Store) seenPeers() []string {
	machines := s.Roster().serverAddresses()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.syncState.Peers), func(api string) bool {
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

// PeerAPIs returns the API addresses of the other EDS servers that are not revoked. It includes those from before this
// server's start, which gossip may not have found yet.
func (h *Handler) PeerAPIs() []string {
	servers := h.Servers()
	apis := slices.Clone(h.RememberedServers)
	for _, s := range servers {
		apis = append(apis, s.HTTP)
	}
	slices.Sort(apis)
	return slices.DeleteFunc(slices.Compact(apis), func(api string) bool {
		return api == "" || api == servers[0].HTTP || h.isRevokedServer(api)
	})
}

// DialPeer connects to the API of another EDS server with this server's certificate.
func (h *Handler) DialPeer(ctx context.Context, api string) (*tls.Conn, error) {
	cert, trustedCAs, err := h.Authority.serverCredentials()
	if err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: trustedCAs, Certificates: []tls.Certificate{*cert}}
	conn, err := hostos.From(ctx).DialTLS(ctx, &tls.Dialer{Config: config}, api)
	if err != nil {
		return nil, err
	}
	return conn.(*tls.Conn), nil
}
