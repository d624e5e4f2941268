package middleware

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
)

// Answers about a large fleet take time and memory to make: 0.1 s and 4 MB for 10,000 endpoints. So
// many are made at a time, a quarter of them for one address; the others wait.
const (
	answersAtOnce  = 16
	answersWaiting = 1000
	answersMost    = 5 * time.Second
)

// A long answer stays in memory until its client has received it, which may take half a minute. All
// of them together have so much, and those to one address a quarter.
const (
	longAnswer  = 64 << 10  // bytes
	longAnswers = 256 << 20 // bytes
	longClients = 10_000    // who ask at the same moment: none waits
)

func newTurns() *fairsem.Budget {
	return fairsem.New(fairsem.Options{Total: answersAtOnce, Waiting: answersWaiting, Each: answersWaiting / 4, Most: answersMost})
}

// answer lets the handlers answer. Those that read the fleet wait for their turn, which ends when the
// answer begins to be sent: a client that reads slowly keeps no other one waiting.
func (g *guarded) answer(w http.ResponseWriter, r *http.Request, kind kind) {
	if kind == discovery {
		g.next.ServeHTTP(w, r)
		return
	}
	party, done := fleet.PartyOf(r.RemoteAddr), func() {}
	if kind == reading { // readers of Consul's API hold their queries, in a bound of their own
		if err := g.turns.Take(r.Context(), party, 1); err != nil {
			g.refuse(w, r, &refusal{http.StatusTooManyRequests, RefusedRate, "too many requests wait for their answers: ask again in a second"})
			return
		}
		done = sync.OnceFunc(func() { g.turns.Give(party, 1) })
		defer done()
	}
	room := func(n int64) (func(), error) {
		return func() { g.long.Give(party, n) }, g.long.Take(r.Context(), party, n)
	}
	a := &answer{ResponseWriter: w, accepts: AcceptsGzip(r.Header), begins: done, room: room}
	g.next.ServeHTTP(a, r)
	if a.finish(); !a.sent {
		clear(w.Header()) // of the answer
		setHeaders(w.Header())
		g.refuse(w, r, &refusal{http.StatusTooManyRequests, RefusedRate, errNoRoom.Error() + ": read them faster, accept gzip, or ask for less at a time"})
	}
}

// packedFrom is from how many bytes on JSON is compressed: below, it fits into a packet anyway.
const packedFrom = 1024

var packers = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // fails for unknown levels only
	return w
}}

// answer compresses the JSON that a handler writes, where the client accepts that. It is compressed
// as a whole before it is sent, so that a slow client holds only the result.
type answer struct {
	http.ResponseWriter
	accepts bool
	begins  func() // called before anything is sent
	room    func(n int64) (give func(), err error)

	status  int
	sent    bool // the header
	refused bool // there is no room for it
	packer  *gzip.Writer
	packed  bytes.Buffer
}

// WriteHeader implements http.ResponseWriter.
func (a *answer) WriteHeader(status int) { a.status = cmp.Or(a.status, status) }

// Write implements http.ResponseWriter.
func (a *answer) Write(b []byte) (int, error) {
	if a.refused {
		return 0, errNoRoom
	}
	if !a.sent && a.packer == nil && a.accepts && len(b) >= packedFrom && isJSON(a.Header()) {
		a.packer = packers.Get().(*gzip.Writer)
		a.packer.Reset(&a.packed)
	}
	if a.packer != nil {
		return a.packer.Write(b)
	}
	return a.deliver(b)
}

// Pack compresses an answer that many clients receive; nil: it is too short for that.
func Pack(b []byte) []byte {
	if len(b) < packedFrom {
		return nil
	}
	packer, packed := packers.Get().(*gzip.Writer), new(bytes.Buffer)
	defer packers.Put(packer)
	packer.Reset(packed)
	_, _ = packer.Write(b) // a Buffer takes everything
	_ = packer.Close()
	return packed.Bytes()
}

var errNoRoom = errors.New("too many long answers are on their way")

// deliver writes to the client.
func (a *answer) deliver(b []byte) (int, error) {
	if n := int64(len(b)); n > longAnswer {
		give, err := a.room(n)
		if err != nil {
			a.refused = true
			return 0, errNoRoom
		}
		defer give()
	}
	a.send()
	return a.ResponseWriter.Write(b)
}

// isJSON reports whether what follows the header is JSON that is not compressed yet.
func isJSON(h http.Header) bool {
	return strings.HasSuffix(h.Get("Content-Type"), "json") && h.Get("Content-Encoding") == ""
}

func (a *answer) send() {
	if a.sent || a.refused {
		return
	}
	a.sent = true
	a.begins()
	if a.status != 0 {
		a.ResponseWriter.WriteHeader(a.status)
	}
}

// finish sends what was compressed. It is called after the handler.
func (a *answer) finish() {
	if a.packer == nil {
		a.send()
		return
	}
	_ = a.packer.Close() // a Buffer takes everything
	a.packer.Reset(nil)
	packers.Put(a.packer)
	h := a.Header()
	h.Set("Content-Encoding", "gzip")
	h.Add("Vary", "Accept-Encoding")
	h.Set("Content-Length", strconv.Itoa(a.packed.Len()))
	_, _ = a.deliver(a.packed.Bytes()) // fails only when the client disconnected, or without room
}

// Unwrap is for http.ResponseController.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// Flush implements http.Flusher.
func (a *answer) Flush() {
	a.send()
	_ = http.NewResponseController(a.ResponseWriter).Flush()
}

// AcceptsGzip reads Accept-Encoding (RFC 9110, section 12.5.3).
func AcceptsGzip(h http.Header) bool {
	for part := range strings.SplitSeq(strings.Join(h.Values("Accept-Encoding"), ","), ",") {
		coding, quality, _ := strings.Cut(part, ";")
		if strings.EqualFold(strings.TrimSpace(coding), "gzip") {
			q, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(quality), "q="), 64)
			return err != nil || q > 0
		}
	}
	return false
}
