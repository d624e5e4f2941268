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

// Limits on concurrent read requests. A response about a large fleet is expensive to build: about 0.1 s and 4 MB for
// 10,000 endpoints. One client address may use a quarter of the slots, and further requests queue.
const (
	answersAtOnce  = 16
	answersWaiting = 1000
	answersMost    = 5 * time.Second
)

// Limits on large responses. Such a response stays in memory until its client has received it, which can take 30
// seconds. All large responses share one budget, of which one client address may use a quarter.
const (
	longAnswer  = 64 << 10  // Responses above this many bytes count against the budget.
	longAnswers = 256 << 20 // In bytes.
	longClients = 10_000    // Requests that may reserve at the same moment. None of them blocks.
)

func newTurns() *fairsem.Budget {
	return fairsem.New(fairsem.Options{Total: answersAtOnce, Waiting: answersWaiting, Each: answersWaiting / 4, Most: answersMost})
}

// serveNext calls the wrapped handler, with compression and within the limits above. A read request first waits for a
// slot. It releases the slot as soon as the response starts to be sent, so that a slow client does not hold up others.
func (g *guarded) answer(w http.ResponseWriter, r *http.Request, kind kind) {
	if kind == discovery {
		g.next.ServeHTTP(w, r)
		return
	}
	party, done := fleet.PartyOf(r.RemoteAddr), func() {}
	if kind == reading { // Consul's blocking queries stay open for long, so they have a separate limit.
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
		clear(w.Header()) // Discard the handler's headers.
		setHeaders(w.Header())
		g.refuse(w, r, &refusal{http.StatusTooManyRequests, RefusedRate, errNoRoom.Error() + ": read them faster, accept gzip, or ask for less at a time"})
	}
}

// minCompressSize is the smallest JSON response that is compressed, in bytes. Anything smaller fits in one packet
// anyway.
const packedFrom = 1024

var packers = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // This fails only for an invalid level.
	return w
}}

// responseWriter gzips JSON responses if the client accepts that, and charges large responses to the memory budget. It
// compresses the whole response before sending it, so that a slow client ties up only the compressed bytes.
type answer struct {
	http.ResponseWriter
	accepts bool
	begins  func() // onSend is called once, before anything is sent.
	room    func(n int64) (give func(), err error)

	status  int
	sent    bool
	refused bool // Whether the response was dropped because the budget was exhausted.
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

// Compress gzips a response in advance, for callers that send it to many clients. It returns nil if b is too short to
// be worth compressing.
func Pack(b []byte) []byte {
	if len(b) < packedFrom {
		return nil
	}
	packer, packed := packers.Get().(*gzip.Writer), new(bytes.Buffer)
	defer packers.Put(packer)
	packer.Reset(packed)
	_, _ = packer.Write(b) // Writes to a bytes.Buffer cannot fail.
	_ = packer.Close()
	return packed.Bytes()
}

var errNoRoom = errors.New("too many long answers are on their way")

// deliver writes b to the client. A large b is charged to the budget for the duration of the write.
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

// isJSON reports whether the headers describe a JSON body that is not yet compressed.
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

// finish sends the header and any compressed body. It must be called after the handler returns.
func (a *answer) finish() {
	if a.packer == nil {
		a.send()
		return
	}
	_ = a.packer.Close() // Writes to a bytes.Buffer cannot fail.
	a.packer.Reset(nil)
	packers.Put(a.packer)
	h := a.Header()
	h.Set("Content-Encoding", "gzip")
	h.Add("Vary", "Accept-Encoding")
	h.Set("Content-Length", strconv.Itoa(a.packed.Len()))
	_, _ = a.deliver(a.packed.Bytes()) // This fails only if the client has disconnected or the budget is exhausted.
}

// Unwrap gives http.ResponseController access to the underlying writer.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// Flush implements http.Flusher.
func (a *answer) Flush() {
	a.send()
	_ = http.NewResponseController(a.ResponseWriter).Flush()
}

// AcceptsGzip reports whether the Accept-Encoding header allows gzip (RFC 9110, section 12.5.3).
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
