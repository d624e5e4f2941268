package middleware

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
)

const (
	aBody = 64 << 10
	room  = 16 * aBody
)

// reader is a handler that reads bodies and works on them for a while. It measures how many
// bytes it has at a time.
type reader struct {
	http.Handler
	closes bool // before it works on

	mu         sync.Mutex
	have, most int
	refused    int
	answers    map[int]int
}

func newReader() *reader {
	h := &reader{answers: make(map[int]int)}
	h.Handler = New(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.add(aBody) // as soon as it reads
		_, err := io.ReadAll(r.Body)
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
		}
		if h.closes {
			_ = r.Body.Close()
		}
		time.Sleep(100 * time.Millisecond)
		h.add(-aBody)
	}), Options{
		MaxBody: aBody, BodyBudget: fairsem.New(fairsem.Options{Total: room, MaxWaiters: 1000, MaxWait: 5 * time.Second}),
		Refused: func(string) { h.mu.Lock(); h.refused++; h.mu.Unlock() }, Logger: slog.New(slog.DiscardHandler),
	})
	return h
}

func (h *reader) add(n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.have += n
	h.most = max(h.most, h.have)
}

// post sends a body from an address; of unknown length where chunked.
func (h *reader) post(from string, chunked bool) {
	r := httptest.NewRequest(http.MethodPost, "http://localhost/edsservice/a", bytes.NewReader(make([]byte, aBody)))
	if r.RemoteAddr = from + ":1234"; chunked {
		r.ContentLength = -1
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.answers[w.Code]++
}

func TestBodiesTogetherStayWithinTheirRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newReader()
		var wg sync.WaitGroup
		const n = 400
		for i := range n {
			wg.Go(func() { h.post(fmt.Sprintf("10.0.0.%d", i%10), i%2 == 0) })
		}
		wg.Wait()
		if h.most != room || h.answers[http.StatusOK] != n {
			t.Errorf("it had %d bytes at a time, want %d; the answers are %v", h.most, room, h.answers)
		}
	})
}

func TestBodiesOfOneAddressLeaveRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newReader()
		var wg sync.WaitGroup
		const n = 400 // of which 50 rounds of 4 are read within 5 s
		for range n {
			wg.Go(func() { h.post("10.0.0.1", false) })
		}
		synctest.Wait()
		if h.have != room/4 {
			t.Errorf("one address has %d bytes, want %d", h.have, room/4)
		}
		start := time.Now()
		if h.post("10.0.0.2", false); time.Since(start) != 100*time.Millisecond {
			t.Errorf("another address is answered after %s", time.Since(start))
		}
		wg.Wait()
		if late := h.answers[http.StatusServiceUnavailable]; late == 0 || h.refused != late || h.answers[http.StatusOK]+late != n+1 {
			t.Errorf("%d are refused, the answers are %v", h.refused, h.answers)
		}
	})
}

func TestBodyThatIsClosedTakesNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newReader()
		h.closes = true
		start := time.Now()
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() { h.post("10.0.0.1", false) })
		}
		if wg.Wait(); time.Since(start) != 100*time.Millisecond {
			t.Errorf("it took %s", time.Since(start))
		}
	})
}
