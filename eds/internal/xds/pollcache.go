package xds

import (
	"crypto/sha256"
	"strings"
	"sync"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
)

// Limits on the cache of decoded polls.
const (
	maxCachedPolls    = 10_000
	maxCachedPollSize = 1024 // Maximum total size of a poll's names, version and node details, in bytes.
)

// pollCache caches recently decoded polls. An Envoy repeats the same request until it receives something new. Most of
// that request describes the Envoy itself, and decoding it costs more than all the rest of the response.
type pollCache struct {
	mu    sync.Mutex
	polls map[pollKey]*discoveryv3.DiscoveryRequest // The cached requests are read-only.
	// Node metadata of the latest poll. Most polls have equal metadata and share this value.
	lastMetadata *structpb.Struct
}

// pollKey identifies a request by its API version and the digest of its body.
type pollKey struct {
	typeURL string
	digest  [sha256.Size]byte
}

// decode is a caching wrapper around decodePoll. The result is read-only.
func (c *pollCache) decode(body []byte, typeURL string) (*discoveryv3.DiscoveryRequest, error) {
	key := pollKey{typeURL, sha256.Sum256(body)}
	if req := c.find(key); req != nil {
		return req, nil
	}
	req, err := decodePoll(body, typeURL)
	if err == nil && req.GetErrorDetail() == nil {
		c.store(key, req)
	}
	return req, err
}

func (c *pollCache) find(key pollKey) *discoveryv3.DiscoveryRequest {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.polls[key]
}

// store caches the parts of req that are needed to answer it.
func (c *pollCache) store(key pollKey, req *discoveryv3.DiscoveryRequest) {
	size := len(req.GetVersionInfo()) + len(req.GetNode().GetId())
	size += len(req.GetNode().GetLocality().GetRegion()) +
		len(req.GetNode().GetLocality().GetZone()) + proto.Size(req.GetNode().GetMetadata())
	for _, name := range req.GetResourceNames() {
		size += len(name)
	}
	if size > maxCachedPollSize {
		return
	}
	kept := &discoveryv3.DiscoveryRequest{
		VersionInfo: strings.Clone(req.GetVersionInfo()), ResourceNames: req.GetResourceNames(),
		Node: &corev3.Node{Id: strings.Clone(req.GetNode().GetId()), Locality: req.GetNode().GetLocality()},
	}
	internNames(kept.ResourceNames)
	c.mu.Lock()
	defer c.mu.Unlock()
	if m := req.GetNode().GetMetadata(); !proto.Equal(c.lastMetadata, m) {
		c.lastMetadata = m
	}
	kept.Node.Metadata = c.lastMetadata
	// Start over when full. Polls that are still in use will be cached again.
	if c.polls == nil || len(c.polls) == maxCachedPolls {
		c.polls = make(map[pollKey]*discoveryv3.DiscoveryRequest)
	}
	c.polls[key] = kept
}
