package peers

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// digestCache caches the digest of the latest Snapshot. The digest is a hash of the endpoints in service, so two
// servers have the same digest if they send the same endpoints to their Envoys. Servers of different releases compare
// digests, so the hashed bytes must not change.
//
// The hash covers all services in one stream, so it cannot be updated in part. The cache keeps each service's bytes
// instead, because encoding the endpoints takes far longer than hashing them.
type digestCache struct {
	mu      sync.Mutex
	snap    *registry.Snapshot
	encoded map[string][]byte // The bytes to hash for each service of snap.
	sum     string
}

func (d *digestCache) get(snap *registry.Snapshot) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.snap == snap {
		return d.sum
	}
	if d.snap == nil {
		d.snap = new(registry.Snapshot)
		d.encoded = make(map[string][]byte)
	}
	var buffer []byte
	registry.ForEachChange(d.snap.Services, snap.Services, func(prev, next *registry.Service) {
		if next == nil {
			delete(d.encoded, prev.Name)
			return
		}
		buffer = appendService(buffer[:0], next)
		d.encoded[next.Name] = slices.Clone(buffer)
	})
	sum := sha256.New()
	for i := range snap.Services {
		sum.Write(d.encoded[snap.Services[i].Name])
	}
	d.snap = snap
	d.sum = hex.EncodeToString(sum.Sum(nil)[:8])
	return d.sum
}

// appendService appends the bytes that are hashed for a service.
func appendService(b []byte, s *registry.Service) []byte {
	// The share of requests that clients are told to drop is sent with the endpoints, so it is hashed too.
	if dropped := s.Dropped(); dropped > 0 {
		b = fmt.Appendf(b, "%d", dropped)
	}
	first := true
	for e := range s.EachServed() {
		if first { // An empty service must hash the same as an absent one.
			b = appendQuoted(b, s.Name)
			first = false
		}
		b, _ = e.Addr.AppendBinary(b) // This cannot fail.
		b = binary.BigEndian.AppendUint32(b, e.Weight)
		hasLocality := e.Locality.Region != "" || e.Locality.Zone != ""
		if e.Canary || hasLocality || len(e.Tags) > 0 {
			b = appendAttributes(b, e)
		}
	}
	return b
}

// appendAttributes appends an endpoint's locality, canary flag and tags exactly as fmt formats them with "%q%q%t%q".
// A 0.10.0 server hashes that format, but fmt itself is too slow for 100,000 endpoints.
func appendAttributes(b []byte, e *registry.Endpoint) []byte {
	b = strconv.AppendBool(appendQuoted(appendQuoted(b, e.Locality.Region), e.Locality.Zone), e.Canary)
	names := make([]string, 0, fleet.MaxTags)
	for name := range e.Tags {
		names = append(names, name)
	}
	slices.Sort(names)
	b = append(b, "map["...)
	for i, name := range names {
		if i > 0 {
			b = append(b, ' ')
		}
		b = appendQuoted(append(appendQuoted(b, name), ':'), e.Tags[name])
	}
	return append(b, ']')
}

// appendQuoted is strconv.AppendQuote with a fast path for plain ASCII.
func appendQuoted(b []byte, text string) []byte {
	for _, c := range []byte(text) {
		isPrintableASCII := c >= ' ' && c <= '~'
		if !isPrintableASCII || c == '"' || c == '\\' {
			return strconv.AppendQuote(b, text)
		}
	}
	return append(append(append(b, '"'), text...), '"')
}
