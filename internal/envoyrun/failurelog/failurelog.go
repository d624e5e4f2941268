// Package failurelog turns Envoy's records of failed requests into a limited number of log lines.
//
// Envoy writes the records to its standard error, between the lines of its own log. They are limited here, because Envoy 1.36
// cannot limit a log. Reading a record never waits for the output, because Envoy buffers unread records without limit.
package failurelog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// The rate limit is a fixed window. Each service has a limit of its own, so that its outage does not hide others' failures.
const (
	window             = 10 * time.Second
	maxLinesPerService = 20
	maxLines           = 100
)

// maxPartialBytes is the length from which an unfinished line is passed on. Records are much shorter.
const maxPartialBytes = 64 << 10

// maxQueueWait is how long the queue may stay full before the output counts as blocked.
const maxQueueWait = time.Second

// Writer takes Envoy's standard error. It is safe for concurrent use.
type Writer struct {
	out      io.Writer
	services map[string]string
	queue    chan string // The lines that wait for out.
	printing sync.WaitGroup

	inputMu   sync.Mutex
	partial   []byte // The input since the last line break.
	isBlocked bool   // Whether the last part of Envoy's own log was dropped.

	windowMu sync.Mutex
	total    int            // The lines of this window.
	logged   map[string]int // The lines of this window, by service.
	omitted  map[string]int // The failures of this window that got no line, by service. The rest are counted under "".
}

// New returns a Writer that writes the failed requests and Envoy's own log to out.
// services has the service of each cluster that is not named after its service. The caller must call Close.
func New(out io.Writer, services map[string]string) *Writer {
	w := &Writer{
		out:      out,
		services: services,
		queue:    make(chan string, maxLines),
		logged:   make(map[string]int),
		omitted:  make(map[string]int),
	}
	w.printing.Go(w.printUntilClosed)
	return w
}

// Close writes what is left. It must be called after the last Write has returned.
func (w *Writer) Close() {
	if len(w.partial) > 0 {
		_, _ = w.Write([]byte("\n"))
	}
	close(w.queue)
	w.printing.Wait()
}

// Write implements io.Writer. It never fails, because a full log must not stop Envoy.
func (w *Writer) Write(text []byte) (int, error) {
	w.inputMu.Lock()
	defer w.inputMu.Unlock()
	var ownLog []byte
	for piece := range bytes.Lines(text) {
		w.partial = append(w.partial, piece...)
		if !bytes.HasSuffix(piece, []byte("\n")) && len(w.partial) < maxPartialBytes {
			break
		}
		if endsRecord(w.partial) {
			w.addRecord(w.partial)
		} else {
			ownLog = append(ownLog, w.partial...)
		}
		w.partial = w.partial[:0]
	}
	if len(ownLog) > 0 {
		w.addOwnLog(string(ownLog))
	}
	return len(text), nil
}

// addOwnLog waits for a slow output, so that a burst is logged in full. It drops the text if the output is blocked, because
// the records behind it must still be read. The caller must hold inputMu.
func (w *Writer) addOwnLog(text string) {
	if w.isBlocked && len(w.queue) == cap(w.queue) {
		return
	}
	select {
	case w.queue <- text:
		w.isBlocked = false
	case <-time.After(maxQueueWait):
		w.isBlocked = true
	}
}

func endsRecord(line []byte) bool {
	return bytes.HasSuffix(bytes.TrimSpace(line), []byte(`"`+envoyconfig.FailureType+`"}`))
}

func (w *Writer) addRecord(record []byte) {
	var failure envoyconfig.Failure
	err := json.Unmarshal(record, &failure)
	service := cmp.Or(w.services[failure.Cluster], failure.Cluster)

	w.windowMu.Lock()
	defer w.windowMu.Unlock()
	switch {
	case err != nil:
		// A line of Envoy's own log has split the record. This part may begin with a caller's text, so it must not be printed.
		w.omit(service)
	case failure.Status == http.StatusSwitchingProtocols:
		// Envoy flags every WebSocket that the application closes.
	case failure.Details == "ext_authz_denied":
		// Envoy gives a login service's refusal of a gRPC call the same flag as its failure.
	case w.total >= maxLines, w.logged[service] >= maxLinesPerService:
		w.omit(service)
	default:
		select {
		case w.queue <- formatLine(failure, service) + "\n":
			w.total++
			w.logged[service]++
		default:
			w.omit(service)
		}
	}
}

// omit counts a failure that gets no line. Each count becomes a line too, so their number is limited. The caller must hold
// windowMu.
func (w *Writer) omit(service string) {
	if w.omitted[service] == 0 && len(w.omitted) >= maxLines {
		service = ""
	}
	w.omitted[service]++
}

func (w *Writer) printUntilClosed() {
	windows := time.NewTicker(window)
	defer windows.Stop()
	for {
		select {
		case line, isOpen := <-w.queue:
			if !isOpen {
				w.endWindow()
				return
			}
			fmt.Fprint(w.out, line)
		case <-windows.C:
			w.endWindow()
		}
	}
}

// endWindow resets the limits, and prints how many failures were left out.
func (w *Writer) endWindow() {
	w.windowMu.Lock()
	omitted := maps.Clone(w.omitted)
	w.total = 0
	clear(w.logged)
	clear(w.omitted)
	w.windowMu.Unlock()

	for _, service := range slices.Sorted(maps.Keys(omitted)) {
		fmt.Fprintf(w.out, "rollcall: more requests failed than are logged:%s omitted=%d\n", field("service", service), omitted[service])
	}
}
