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

// shared are the answers to queries of one edition. All who wait for a change ask for the same at
// the same moment: one of them makes the answer. It is kept only while it is sent.
type shared struct {
	mu sync.Mutex
	by map[string]weak.Pointer[payload]
}

// payload is an answer as it is sent.
type payload struct {
	body   []byte
	packed bool
}

func newShared() *shared { return &shared{by: make(map[string]weak.Pointer[payload])} }

// get returns the answer to what key names, compressed for readers that accept that. With s nil answers
// are short, and not shared.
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

// encode returns JSON as it is sent.
func encode(b []byte, accepts bool) *payload {
	b = append(b, '\n')
	if accepts {
		if packed := middleware.Compress(b); packed != nil {
			return &payload{packed, true}
		}
	}
	return &payload{bytes.Clone(b), false} // it may have room for more
}

// write sends p. A reader that is slow keeps no more in memory than that.
func (p *payload) write(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	if p.packed {
		h.Set("Content-Encoding", "gzip")
		h.Add("Vary", "Accept-Encoding")
	}
	h.Set("Content-Length", strconv.Itoa(len(p.body)))
	_, _ = w.Write(p.body) // fails only when the reader has left
	runtime.KeepAlive(p)
}
