package consul

import (
	"bytes"
	"net/http"
	"runtime"
	"strconv"
	"sync"
	"weak"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
)

// responseCache shares the responses for one version of a list. All queries that are long-polling the list wake at the
// same moment and need the same response, so only one of them builds it. Weak pointers keep it in memory only while it
// is being sent.
type responseCache struct {
	mu    sync.Mutex
	byKey map[string]weak.Pointer[payload]
}

// payload is an encoded response body.
type payload struct {
	body    []byte
	gzipped bool
}

func newResponseCache() *responseCache {
	return &responseCache{byKey: make(map[string]weak.Pointer[payload])}
}

// get returns the response for key, compressed if the reader accepts gzip. A nil cache builds it every time, and is
// only used for short responses.
func (c *responseCache) get(key string, acceptsGzip bool, render func() []byte) *payload {
	if c == nil {
		return encode(render(), acceptsGzip)
	}
	key += strconv.FormatBool(acceptsGzip)
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.byKey[key].Value(); p != nil {
		return p
	}
	p := encode(render(), acceptsGzip)
	c.byKey[key] = weak.Make(p)
	return p
}

// encode turns JSON into a response body.
func encode(b []byte, acceptsGzip bool) *payload {
	b = append(b, '\n')
	if acceptsGzip {
		if packed := middleware.Compress(b); packed != nil {
			return &payload{packed, true}
		}
	}
	return &payload{bytes.Clone(b), false} // The copy drops the buffer's spare capacity.
}

// write sends p. A slow reader keeps only p in memory.
func (p *payload) write(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	if p.gzipped {
		h.Set("Content-Encoding", "gzip")
		h.Add("Vary", "Accept-Encoding")
	}
	h.Set("Content-Length", strconv.Itoa(len(p.body)))
	_, _ = w.Write(p.body) // This only fails if the reader has disconnected.
	runtime.KeepAlive(p)
}
