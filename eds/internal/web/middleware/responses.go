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
	maxConcurrentReads = 16
	maxQueuedReads     = 1000
	readQueueTimeout   = 5 * time.Second
)

// Limits on large responses. Such a response stays in memory until its client has received it, which can take 30
// seconds. All large responses share one budget, of which one client address may use a quarter.
const (
	largeResponseSize       = 64 << 10  // Responses above this many bytes count against the budget.
	largeResponseBudget     = 256 << 20 // In bytes.
	maxLargeResponseWaiters = 10_000    // Requests that may reserve at the same moment. None of them blocks.
)

func newReadSlots() *fairsem.Semaphore {
	return fairsem.New(fairsem.Options{
		Total:              maxConcurrentReads,
		MaxWaiters:         maxQueuedReads,
		MaxWaitersPerParty: maxQueuedReads / 4,
		MaxWait:            readQueueTimeout,
	})
}

// serveNext calls the wrapped handler, with compression and within the limits above. A read request first waits for a
// slot. It releases the slot as soon as the response starts to be sent, so that a slow client does not hold up others.
func (g *handler) serveNext(w http.ResponseWriter, r *http.Request, kind requestKind) {
	if kind == kindDiscovery {
		g.next.ServeHTTP(w, r)
		return
	}
	party, done := fleet.PartyOf(r.RemoteAddr), func() {}
	if kind == kindRead { // Consul's blocking queries stay open for long, so they have a separate limit.
		if err := g.readSlots.Acquire(r.Context(), party, 1); err != nil {
			g.reject(w, r, &rejection{
				http.StatusTooManyRequests, RefusedRate, "too many requests are queued: try again in a second",
			})
			return
		}
		done = sync.OnceFunc(func() { g.readSlots.Release(party, 1) })
		defer done()
	}
	reserve := func(n int64) (func(), error) {
		return func() { g.responseBudget.Release(party, n) }, g.responseBudget.Acquire(r.Context(), party, n)
	}
	a := &responseWriter{
		ResponseWriter: w,
		acceptsGzip:    AcceptsGzip(r.Header),
		onSend:         done,
		reserve:        reserve,
	}
	g.next.ServeHTTP(a, r)
	if a.finish(); !a.headerSent {
		clear(w.Header()) // Discard the handler's headers.
		setSecurityHeaders(w.Header())
		g.reject(w, r, &rejection{
			http.StatusTooManyRequests, RefusedRate,
			errResponseBudget.Error() + ": read them faster, accept gzip, or request less at a time",
		})
	}
}

// minCompressSize is the smallest JSON response that is compressed, in bytes. Anything smaller fits in one packet
// anyway.
const minCompressSize = 1024

var gzipWriters = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // This fails only for an invalid level.
	return w
}}

// responseWriter gzips JSON responses if the client accepts that, and charges large responses to the memory budget. It
// compresses the whole response before sending it, so that a slow client ties up only the compressed bytes.
type responseWriter struct {
	http.ResponseWriter
	acceptsGzip bool
	onSend      func() // onSend is called once, before anything is sent.
	reserve     func(n int64) (give func(), err error)

	status     int
	headerSent bool
	overBudget bool // Whether the response was dropped because the budget was exhausted.
	gz         *gzip.Writer
	compressed bytes.Buffer
}

// WriteHeader implements http.ResponseWriter.
func (a *responseWriter) WriteHeader(status int) { a.status = cmp.Or(a.status, status) }

// Write implements http.ResponseWriter.
func (a *responseWriter) Write(b []byte) (int, error) {
	if a.overBudget {
		return 0, errResponseBudget
	}
	if !a.headerSent && a.gz == nil && a.acceptsGzip && len(b) >= minCompressSize && isJSON(a.Header()) {
		a.gz = gzipWriters.Get().(*gzip.Writer)
		a.gz.Reset(&a.compressed)
	}
	if a.gz != nil {
		return a.gz.Write(b)
	}
	return a.deliver(b)
}

// Compress gzips a response in advance, for callers that send it to many clients. It returns nil if b is too short to
// be worth compressing.
func Compress(b []byte) []byte {
	if len(b) < minCompressSize {
		return nil
	}
	gz, compressed := gzipWriters.Get().(*gzip.Writer), new(bytes.Buffer)
	defer gzipWriters.Put(gz)
	gz.Reset(compressed)
	_, _ = gz.Write(b) // Writes to a bytes.Buffer cannot fail.
	_ = gz.Close()
	return compressed.Bytes()
}

var errResponseBudget = errors.New("too many large responses are being sent")

// deliver writes b to the client. A large b is charged to the budget for the duration of the write.
func (a *responseWriter) deliver(b []byte) (int, error) {
	if n := int64(len(b)); n > largeResponseSize {
		release, err := a.reserve(n)
		if err != nil {
			a.overBudget = true
			return 0, errResponseBudget
		}
		defer release()
	}
	a.sendHeader()
	return a.ResponseWriter.Write(b)
}

// isJSON reports whether the headers describe a JSON body that is not yet compressed.
func isJSON(h http.Header) bool {
	return strings.HasSuffix(h.Get("Content-Type"), "json") && h.Get("Content-Encoding") == ""
}

func (a *responseWriter) sendHeader() {
	if a.headerSent || a.overBudget {
		return
	}
	a.headerSent = true
	a.onSend()
	if a.status != 0 {
		a.ResponseWriter.WriteHeader(a.status)
	}
}

// finish sends the header and any compressed body. It must be called after the handler returns.
func (a *responseWriter) finish() {
	if a.gz == nil {
		a.sendHeader()
		return
	}
	_ = a.gz.Close() // Writes to a bytes.Buffer cannot fail.
	a.gz.Reset(nil)
	gzipWriters.Put(a.gz)
	h := a.Header()
	h.Set("Content-Encoding", "gzip")
	h.Add("Vary", "Accept-Encoding")
	h.Set("Content-Length", strconv.Itoa(a.compressed.Len()))
	_, _ = a.deliver(a.compressed.Bytes()) // This fails only if the client has disconnected or the budget is exhausted.
}

// Unwrap gives http.ResponseController access to the underlying writer.
func (a *responseWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// Flush implements http.Flusher.
func (a *responseWriter) Flush() {
	a.sendHeader()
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
