package sitecerts

import (
	"errors"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	envoyTTL            = 30 * time.Second // An Envoy that has not polled for this long no longer counts.
	maxEnvoysPerMachine = 20
	maxListenerLen      = 100 // In bytes.
)

// ErrTooManyEnvoys means that one machine polls for more Envoys than a server keeps track of.
var ErrTooManyEnvoys = errors.New("too many Envoys with --https run on this machine")

type envoyID struct{ machine, listener string }

// envoyState is what an Envoy has said in its last request.
type envoyState struct {
	seenAt   time.Time
	own      sitekeys.Names
	position uint64 // The Envoy has every certificate up to this change of the store.
}

// AnswerEnvoy notes what an Envoy has, and returns the certificates that have changed. The caller must have checked that
// the machine with the given key ID may receive private keys.
func (m *Manager) AnswerEnvoy(machine string, request sitekeys.Request) (sitekeys.Response, error) {
	id := envoyID{machine, sanitize.Clip(request.Listener, maxListenerLen)}
	m.mu.Lock()
	defer m.mu.Unlock()
	siblings := 0
	for other := range m.envoys {
		if other.machine == machine && other != id {
			siblings++
		}
	}
	if siblings >= maxEnvoysPerMachine {
		return sitekeys.Response{}, ErrTooManyEnvoys
	}
	m.envoys[id] = envoyState{
		seenAt:   time.Now(),
		own:      sitekeys.NewNames(request.OwnNames),
		position: m.store.position(request.After),
	}
	records, cursor, hasMore := m.store.changes(request.After, func(e entry) uint64 { return e.certSeq })
	response := sitekeys.Response{Cursor: cursor, HasMore: hasMore, Hosts: m.routed, Thumbprint: m.opts.Thumbprint}
	for _, r := range records {
		response.Certificates = append(response.Certificates, r.Certificate.Certificate)
	}
	return response, nil
}

// countEnvoys counts the Envoys that need a host's automatic certificate, and those of them that have the current one.
// The caller must hold mu.
func (m *Manager) countEnvoys(e entry) (count client.Acked) {
	for _, envoy := range m.envoys {
		if envoy.own.Covers(e.Host) {
			continue
		}
		count.Of++
		if e.Certificate != nil && envoy.position >= e.certSeq {
			count.Have++
		}
	}
	return count
}

// AwaitsCertificate reports whether a host needs its first automatic certificate before any Envoy can serve it. m may be nil.
func (m *Manager) AwaitsCertificate(host string) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	stored := m.store.get(host)
	return m.wanted[host] != nil && stored.Certificate == nil && m.countEnvoys(stored).Of == len(m.envoys)
}
