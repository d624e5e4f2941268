package sitecerts

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
)

// maxPages limits the requests of one pull. The next pull continues where it has stopped.
const maxPages = 100

// PeerResponse is what another EDS server receives for a sitekeys.Request.
type PeerResponse struct {
	Cursor  sitekeys.Cursor `json:"cursor"`
	HasMore bool            `json:"more,omitempty"`
	Records []Record        `json:"records,omitempty"`

	Server    string `json:"server"`    // The name under which the server takes turns.
	Directory string `json:"directory"` // The server's CA.
	// TakesTurns is false while the server would not order, because it is starting or no Envoy polls it.
	TakesTurns bool `json:"takes_turns,omitempty"`
}

// peerState is the result of the last pull from another server.
type peerState struct {
	cursor     sitekeys.Cursor
	responds   bool
	takesTurns bool
	name       string
}

// AnswerPeer returns the records that have changed. The caller must have checked that the request is from an EDS server.
func (m *Manager) AnswerPeer(after sitekeys.Cursor) PeerResponse {
	response := PeerResponse{Server: m.opts.Self, Directory: m.opts.Directory}
	response.Records, response.Cursor, response.HasMore = m.store.changes(after, func(e entry) uint64 { return e.seq })
	m.mu.Lock()
	defer m.mu.Unlock()
	response.TakesTurns = m.isSettled && len(m.envoys) > 0
	return response
}

func (m *Manager) pullFromAll(ctx context.Context) {
	// Only a server that has settled knows its peers. It must not order what they already have.
	_, isSettled := m.opts.Routes()
	peers := m.opts.Peers()
	m.pullFrom(ctx, peers)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hasPulled = m.hasPulled || isSettled
	maps.DeleteFunc(m.peers, func(peer string, _ peerState) bool { return !slices.Contains(peers, peer) })
}

func (m *Manager) pullFrom(ctx context.Context, peers []string) {
	var wg sync.WaitGroup
	for _, peer := range peers {
		wg.Go(func() {
			for range maxPages {
				if !m.pullPage(ctx, peer) {
					return
				}
			}
		})
	}
	wg.Wait()
}

// pullPage merges one response from a peer, and reports whether the peer has more changes.
func (m *Manager) pullPage(ctx context.Context, peer string) (hasMore bool) {
	m.mu.Lock()
	state := peerState{cursor: m.peers[peer].cursor}
	m.mu.Unlock()
	response, err := m.opts.Pull(ctx, peer, state.cursor)
	if err != nil {
		m.opts.Logger.Debug("cannot fetch certificates from another EDS server", "server", peer, "err", err)
	} else {
		for _, r := range response.Records {
			r, err := r.parsed()
			if err != nil {
				m.opts.Logger.Warn("ignoring another EDS server's certificate", "server", peer, "host", r.Host, "err", err)
			}
			m.store.merge(r)
		}
		state = peerState{
			cursor:     response.Cursor,
			responds:   true,
			takesTurns: response.TakesTurns,
			name:       response.Server,
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.peers[peer] = state
	if state.responds {
		m.directorySeenAt[response.Directory] = time.Now()
	}
	return err == nil && response.HasMore
}

func (m *Manager) respondingPeers() (peers []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for peer, state := range m.peers {
		if state.responds {
			peers = append(peers, peer)
		}
	}
	return peers
}

// turnTakers returns this server and the others that would order. The caller must hold mu.
func (m *Manager) turnTakers() []string {
	servers := []string{m.opts.Self}
	for _, state := range m.peers {
		if state.takesTurns && !slices.Contains(servers, state.name) { // A server may be known under two addresses.
			servers = append(servers, state.name)
		}
	}
	return servers
}
