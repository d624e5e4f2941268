package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// event is a server-sent event.
type event struct{ ID, Name, Data string }

// number returns the event's number at its server, and the id of that server.
func (e event) number(t *testing.T) (server string, n int) {
	t.Helper()
	server, last, _ := strings.Cut(e.ID, "-")
	return server, mustFunc(strconv.Atoi(last))(t)
}

// stream is a reader of GET /events.
type stream struct {
	body  io.ReadCloser
	lines *bufio.Scanner
}

// subscribeEvents reads events after the one with this id; "": new events only.
func (h *harness) subscribeEvents(lastID string) *stream {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), 2*waitTimeout)
	h.t.Cleanup(cancel)
	req := mustFunc(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.Addresses.HTTP+"/events", http.NoBody))(h.t)
	if lastID != "" {
		req.Header.Set("Last-Event-ID", lastID)
	}
	resp := mustFunc((&http.Transport{DisableKeepAlives: true}).RoundTrip(req))(h.t)
	if resp.StatusCode != http.StatusOK {
		h.t.Fatalf("GET /events: status %d", resp.StatusCode)
	}
	h.t.Cleanup(func() { _ = resp.Body.Close() })
	s := &stream{resp.Body, bufio.NewScanner(resp.Body)}
	s.lines.Buffer(nil, 1<<20)
	if !s.lines.Scan() || s.lines.Text() != ": rollcall" { // from here on all events are received
		h.t.Fatalf("the stream begins with %q, %v", s.lines.Text(), s.lines.Err())
	}
	return s
}

// next returns the next event; the test fails if the stream ends before it.
func (s *stream) next(t *testing.T) (e event) {
	t.Helper()
	for s.lines.Scan() {
		field, value, _ := strings.Cut(s.lines.Text(), ": ")
		switch {
		case field == "id":
			e.ID = value
		case field == "event":
			e.Name = value
		case field == "data":
			e.Data = value
		case field == "" && e.Name != "":
			return e
		}
	}
	t.Fatalf("the stream ended: %v", s.lines.Err())
	return e
}

// until returns the next event of a kind whose data has each of the parts.
func (s *stream) until(t *testing.T, name string, parts ...string) event {
	t.Helper()
	for {
		e := s.next(t)
		if e.Name == name && !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(e.Data, part) }) {
			return e
		}
	}
}

// consecutive fails the test unless these are events of one server without a gap.
func consecutive(t *testing.T, events []event) {
	t.Helper()
	for i := 1; i < len(events); i++ {
		server, n := events[i-1].number(t)
		if next, m := events[i].number(t); next != server || m != n+1 {
			t.Fatalf("after %s comes %s", events[i-1].ID, events[i].ID)
		}
	}
}

// overrideHosts overrides n hosts that do not exist, on ports from first on.
func (h *harness) overrideHosts(first, n int) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	for port := first; port < first+n; port++ {
		path := "/edsservice/" + h.Service + "/hosts/10.0.0.1:" + strconv.Itoa(port)
		if _, err := h.API.Expect(ctx, http.StatusOK, http.MethodPatch, path, `{"state":"drain"}`); err != nil {
			return err
		}
	}
	return nil
}

// A reader that reconnects again and again receives the same events as one that stays connected.
func TestAReaderThatComesBackHasMissedNothing(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	const all, each = 70, 7 // each is synced to a disk that others may use
	stays := h.subscribeEvents("")
	// Changes that the server notices together are sorted as text, so all ports have the same number of digits.
	const firstPort = 100
	// The events of the server's own start can follow the first override's event, but not the second's.
	must(t, 0, h.overrideHosts(1, 1))
	stays.until(t, "override")
	must(t, 0, h.overrideHosts(2, 1))
	drops := h.subscribeEvents(stays.until(t, "override").ID) // both begin after what the server says of its own start
	var deciding sync.WaitGroup
	deciding.Go(func() {
		if err := h.overrideHosts(firstPort, all); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(deciding.Wait)
	var staid, dropped []event
	for range all {
		staid = append(staid, stays.next(t))
	}
	for len(dropped) < all {
		for range min(each, all-len(dropped)) {
			dropped = append(dropped, drops.next(t))
		}
		_ = drops.body.Close()
		drops = h.subscribeEvents(dropped[len(dropped)-1].ID)
	}
	consecutive(t, staid)
	if !slices.Equal(staid, dropped) {
		t.Errorf("one that stays hears\n%v\none that drops\n%v", staid, dropped)
	}
	for i, e := range staid {
		if !strings.Contains(e.Data, fmt.Sprintf(`"host":"10.0.0.1:%d"`, firstPort+i)) {
			t.Fatalf("event %d is %v", i, e)
		}
	}
}

// listOf returns a list with n hosts.
func listOf(n int) string {
	ports := make([]int, n)
	for i := range ports {
		ports[i] = 1 + i
	}
	return localfleet.HostList(ports...)
}

func TestReaderThatWasAwayTooLongGetsAReset(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	server := h.eds()
	must(t, 0, h.overrideHosts(1, 1))
	first := h.subscribeEvents("")
	must(t, 0, h.overrideHosts(2, 3))
	began := first.next(t)
	h.request(http.StatusCreated, "POST", "/edsservice/large", listOf(4200)) // more events than are kept
	var late *stream
	var reset event
	// The server creates the events in the background, so they may follow its response.
	h.eventually("a reader that missed too much gets a reset", func(context.Context) error {
		late = h.subscribeEvents(began.ID)
		if reset = late.next(t); reset.Name != "reset" || reset.Data != "{}" {
			_ = late.body.Close()
			return fmt.Errorf("it gets %+v", reset)
		}
		return nil
	})
	must(t, 0, h.overrideHosts(5, 2))
	after := []event{reset, late.next(t), late.next(t)}
	consecutive(t, after)
	again := h.subscribeEvents(reset.ID) // it continues after the reset
	if got := []event{again.next(t), again.next(t)}; !slices.Equal(got, after[1:]) {
		t.Errorf("after the reset come %v, then %v", after[1:], got)
	}

	h.request(http.StatusNoContent, "DELETE", "/edsservice/large", "") // or the next server has too many to know its first
	must(t, 0, server.Stop(testContext(t, waitTimeout)))
	h.eds()
	before, _ := reset.number(t)
	for _, id := range []string{before + "-1", reset.ID, reset.ID + "0", "x", "-"} {
		if e := h.subscribeEvents(id).next(t); e.Name != "reset" {
			t.Errorf("a reader after %q gets %+v", id, e)
		}
	}
}
