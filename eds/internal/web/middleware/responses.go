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
func (m *handler) serveNext(w http.ResponseWriter, r *http.Request, kind requestKind) {
	if kind == kindDiscovery {
		m.next.ServeHTTP(w, r)
		return
	}
	party, releaseSlot := fleet.PartyOf(r.RemoteAddr), func() {}
	if kind == kindRead { // Consul's blocking queries stay open for long, so they have a separate limit.
		if err := m.readSlots.Acquire(r.Context(), party, 1); err != nil {
			m.reject(w, r, &rejection{
				http.StatusTooManyRequests, RefusedRate, "too many requests are queued: try again in a second",
			})
			return
		}
		releaseSlot = sync.OnceFunc(func() { m.readSlots.Release(party, 1) })
		defer releaseSlot()
	}
	reserve := func(n int64) (func(), error) {
		return func() { m.responseBudget.Release(party, n) }, m.responseBudget.Acquire(r.Context(), party, n)
	}
	out := &responseWriter{
		ResponseWriter: w,
		acceptsGzip:    AcceptsGzip(r.Header),
		onSend:         releaseSlot,
		reserve:        reserve,
	}
	m.next.ServeHTTP(out, r)
	// finish sends the header unless the response did not fit in the budget.
	if out.finish(); !out.headerSent {
		clear(w.Header()) // Discard the handler's headers.
		setSecurityHeaders(w.Header())
		m.reject(w, r, &rejection{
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
func (w *responseWriter) WriteHeader(status int) { w.status = cmp.Or(w.status, status) }

// Write implements http.ResponseWriter.
func (w *responseWriter) Write(b []byte) (int, error) {
	if w.overBudget {
		return 0, errResponseBudget
	}
	mayStartGzip := !w.headerSent && w.gz == nil && w.acceptsGzip
	if mayStartGzip && len(b) >= minCompressSize && isJSON(w.Header()) {
		w.gz = gzipWriters.Get().(*gzip.Writer)
		w.gz.Reset(&w.compressed)
	}
	if w.gz != nil {
		return w.gz.Write(b)
	}
	return w.deliver(b)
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
func (w *responseWriter) deliver(b []byte) (int, error) {
	if n := int64(len(b)); n > largeResponseSize {
		release, err := w.reserve(n)
		if err != nil {
			w.overBudget = true
			return 0, errResponseBudget
		}
		defer release()
	}
	w.sendHeader()
	return w.ResponseWriter.Write(b)
}

// isJSON reports whether the headers describe a JSON body that is not yet compressed.
func isJSON(h http.Header) bool {
	return strings.HasSuffix(h.Get("Content-Type"), "json") && h.Get("Content-Encoding") == ""
}

func (w *responseWriter) sendHeader() {
	if w.headerSent || w.overBudget {
		return
	}
	w.headerSent = true
	w.onSend()
	if w.status != 0 {
		w.ResponseWriter.WriteHeader(w.status)
	}
}

// finish sends the header and any compressed body. It must be called after the handler returns.
func (w *responseWriter) finish() {
	if w.gz == nil {
		w.sendHeader()
		return
	}
	_ = w.gz.Close() // Writes to a bytes.Buffer cannot fail.
	w.gz.Reset(nil)
	gzipWriters.Put(w.gz)
	w.Header().Set("Content-Length", strconv.Itoa(w.compressed.Len())) // This has no effect after a Flush.
	w.deliverCompressed()
}

// deliverCompressed writes what has been compressed so far to the client.
func (w *responseWriter) deliverCompressed() {
	if !w.headerSent {
		w.Header().Set("Content-Encoding", "gzip")
		w.Header().Add("Vary", "Accept-Encoding")
	}
	_, _ = w.deliver(w.compressed.Bytes()) // This fails only if the client has disconnected or the budget is exhausted.
	w.compressed.Reset()
}

// Unwrap gives http.ResponseController access to the underlying writer.
func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Flush implements http.Flusher.
func (w *responseWriter) Flush() {
	if w.gz != nil {
		_ = w.gz.Flush() // Writes to a bytes.Buffer cannot fail.
		w.deliverCompressed()
	}
	w.sendHeader()
	_ = http.NewResponseController(w.ResponseWriter).Flush()
}

// AcceptsGzip reports whether the Accept-Encoding header allows gzip (RFC 9110, section 12.5.3).
func AcceptsGzip(h http.Header) bool {
	for part := range strings.SplitSeq(strings.Join(h.Values("Accept-Encoding"), ","), ",") {
		coding, quality, _ := strings.Cut(part, ";")
		if strings.EqualFold(strings.TrimSpace(coding), "gzip") {
			q, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(quality), "q="), 64)
			// Without a quality value, gzip is allowed. q=0 forbids it.
			return err != nil || q > 0
		}
	}
	return false
}
