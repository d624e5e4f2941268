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

// responseCache shares the responses for one version of a list. All blocked readers wake at the same moment and need
// the same response, so only one of them builds it. Weak pointers keep it in memory only while it is being sent.
type shared struct {
	mu sync.Mutex
	by map[string]weak.Pointer[payload]
}

// payload is an encoded response body.
type payload struct {
	body   []byte
	packed bool
}

func newShared() *shared { return &shared{by: make(map[string]weak.Pointer[payload])} }

// get returns the response for key, compressed if the reader accepts gzip. A nil cache builds it every time, and is
// only used for short responses.
func (s *shared) get(key string, accepts bool, make func() []byte) *payload {
	if s == nil {
		return encode(make(), accepts)
	}
	key += strconv.FormatBool(accepts)
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.by[key].Value(); p != nil {
		return p
	}
	p := encode(make(), accepts)
	s.by[key] = weak.Make(p)
	return p
}

// encode turns JSON into a response body.
func encode(b []byte, accepts bool) *payload {
	b = append(b, '\n')
	if accepts {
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
	if p.packed {
		h.Set("Content-Encoding", "gzip")
		h.Add("Vary", "Accept-Encoding")
	}
	h.Set("Content-Length", strconv.Itoa(len(p.body)))
	_, _ = w.Write(p.body) // This only fails if the reader has disconnected.
	runtime.KeepAlive(p)
}
